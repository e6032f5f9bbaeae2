// Package bundle collects the archive of klamm debug bundle.
//
// A bundle is a list of parts, each of which becomes one file. Cluster, Node, Metrics and Log
// return the parts of one source, and Write collects them all at once. A part that fails or hangs
// costs only itself: the archive keeps what it had written, and manifest.json has its error.
//
// No part reads a partition's files, fetches records, or copies a file of the metadata log. Values
// of configs appear only if the key is known and not secret (redact.go).
//
// Write starts a goroutine for each part. It abandons one that outlasts its timeout, because a read
// from a dead disk cannot be cancelled, so only a process that exits afterwards should call it.
// Start reading at bundle.go.
package bundle
