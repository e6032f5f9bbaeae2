// Package bundle collects the archive of klamm cluster bundle.
//
// A bundle is a list of parts, each of which becomes one file. Cluster, Node, Metrics and Log
// return the parts of one source, and Write collects them all at once. A part that fails or hangs
// does not affect the other parts. The archive keeps what that part had written, and manifest.json
// has its error.
//
// No part reads a partition's files, fetches records, or copies a file of the metadata log. Values
// of configs appear only if the key is known and not secret (redact.go).
//
// Write starts a goroutine for each part. It abandons a part that exceeds its timeout, because a
// read from a dead disk cannot be cancelled. So only a process that exits afterwards should call
// Write. Start reading at bundle.go.
package bundle
