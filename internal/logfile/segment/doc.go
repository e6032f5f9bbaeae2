// Package segment implements the files of one log segment: the record batches in N.log,
// and the offset, time and transaction indexes beside it.
//
// A Segment describes these files and has no lock; its log guards it. A Handle shares an
// open file with readers, so a segment can be deleted or replaced while it is read. A
// Scanner walks the batches and reports invalid content as a *Damage. swap.go replaces
// segments with the cleaner's output, in steps that the next startup can finish after a crash. The
// indexes of a segment that is not sealed are extended with Tails, the entries that their files
// still lack (growing.go). shorten.go truncates the indexes to an offset.
//
// A Reader runs the queries on one segment: by offset (read.go) and by time (time.go).
// AbortedSearch reads the transaction indexes. Both need only an io.ReaderAt, and do not depend on
// a log.
//
// Index files have no checksums, so they are checked against the batches: completely by
// Verify, or at the point of use by Scanner.Jump and Claim. Reindex rebuilds them. A Source
// walks a whole log, and History derives the producer state from it.
//
// Start reading at segment.go.
package segment
