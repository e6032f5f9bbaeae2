// Package node assembles and runs one klamm node: a controller, a broker or both.
//
// It is the only package that knows both roles. The controller proposes batches, the
// replayer turns committed ones into images, and the broker applies them. Registration
// and heartbeats use the controller listener even within one process. The package also
// gives each component its configuration and resource budget, and registers the
// metrics.
//
//	err := node.Run(ctx, cfg, version, log)
//
// RunWith also reports readiness, takes bound listeners, and lets the node share its process.
//
// Run returns after everything that it started. Shutdown reverses startup: the broker
// completes a controlled shutdown, client connections close, logs are closed and marked
// clean, the controller and Raft stop, and the metadata log closes.
//
// Start reading at RunWith.
package node
