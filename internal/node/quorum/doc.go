// Package quorum runs a node's part in the metadata quorum.
//
// A broker-only node is an observer, which fetches the metadata log (observer.go). A node with the
// controller role runs Raft, the controller and its listeners (controller.go). It also keeps its
// own registration and voter entry in the metadata log up to date (registration.go,
// voter_record.go), fetches the log while Raft does not deliver it (fallback.go), finds voters that
// have moved (locator.go), and stops if another quorum has the same cluster ID (split_guard.go).
// With klamm.quorum.controllers, it makes the quorum dynamic and becomes a voter without an
// operator (self_managed.go).
//
// All goroutines belong to the Stage, a group of goroutines that stop together, that is passed to
// Member.Start.
//
// Start reading at Open.
package quorum
