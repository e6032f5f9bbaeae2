// Package node runs one klamm node: a controller, a broker or both.
//
// It owns what the roles share (internal/node/host): the directories, the metadata log, security, the
// resource budget and the health checks. It starts the node's quorum member (internal/node/quorum) and
// then its broker (broker/role), and is the only package that knows both. Registration and
// heartbeats use the controller listener even within one process.
//
//	err := node.Run(ctx, cfg, version, log)
//
// RunWith also reports readiness, takes bound listeners, and lets the node share its process.
//
// Run returns after everything that it started. Shutdown reverses startup: the broker completes a
// controlled shutdown, client connections close, logs are closed and marked clean, the controller
// and Raft stop, and the metadata log closes.
//
// Start reading at node.run.
package node
