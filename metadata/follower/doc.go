// Package follower replicates the metadata log to a node that is not a voter. It
// fetches __cluster_metadata-0 from the active controller, like a Kafka observer
// (KIP-595, KIP-630).
//
//	f := follower.New(cfg, log)
//	err := f.Run(ctx)
//	id, changed := f.Leader()   // where requests to the controller go
//	addr, ok := f.Address(id)
//
// Each Fetch carries the log end offset, the last record's epoch, the leader epoch and
// the high watermark. The response has records, a diverging epoch, a snapshot to fetch
// first, or another leader. The Replica (metadata/replay) applies it.
//
// Without a known leader, the follower asks the voters or bootstrap servers in turn. It
// keeps the highest epoch in quorum-state, so it ignores a deposed leader even after a
// restart.
//
// On each new connection and in each new epoch, the follower first fetches a committed
// batch again and compares it with its own (verify.go). Kafka's observers skip this check, and so
// would follow a new quorum that was created with the same cluster ID.
//
// A snapshot is downloaded to a temporary file and verified before it replaces the log.
// A corrupt one is fetched again.
//
// Network and leader errors are retried indefinitely. Run fails only if this node
// cannot continue, as after a disk error, an unknown record or a divergence in committed
// records.
//
// Run does the fetching. Leader and Address are safe for concurrent use.
//
// Start reading at Run.
package follower
