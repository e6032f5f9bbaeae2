// Package groups tests consumer groups and share groups on running nodes.
//
// The files test:
//
//   - kill: a classic group continues at its committed offsets after the node is killed.
//   - lag, share_lag and metrics: the metrics of groups, and the alerts on them.
//   - explain: klamm group explain.
//   - the other share files: what a share group delivers, its dead letters, and what survives the
//     failover of a leader or a share coordinator.
//
// Package clients runs groups with real libraries, and package regressions has the corner cases of
// the protocols.
package groups
