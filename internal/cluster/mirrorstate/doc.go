// Package mirrorstate defines what the controller, the brokers and klamm mirror exchange about mirrors.
//
// A mirror copies topics and group offsets from another cluster, its source, and preserves every offset.
// The metadata holds its Definition, and a Topic for each of its topics, in config records that the
// config APIs neither show nor change (state.go). The only record of a copy's progress is the log.
//
// selection.go and configs.go say which topics a mirror copies, and with which configs and replicas. The
// brokers and the commands both use them. Package mirrorgroups likewise selects the groups that a mirror
// copies.
//
// A Change is the only way to alter a mirror's state in the metadata (change.go). The controller decides
// it in controller/decide. The brokers do the work in broker/internal/mirror, and describe it in a
// Report (report.go). A command promotes a topic in these steps, and waits for Partition.Settled after
// each:
//
//	Mirroring ◄─► Paused ─► Closing ─► Promoted
//
// Values are JSON. Fields may be added, but never renamed.
package mirrorstate
