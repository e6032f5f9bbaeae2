// Package producer holds what a log knows about idempotent and transactional producers
// (KIP-98): epochs, the sequences of their last batches, and open transactions. It also
// encodes producer snapshots and the transaction index. It does no I/O and has no lock.
//
// An append changes the state in three steps, so that a failed write leaves no trace:
//
//	state.Begin()
//	err := state.Add(b, producer.FromClient) // for each batch
//	aborted = state.Commit(aborted, now)     // after the write
//
// Audit and SnapshotCheck compare the transaction index and snapshots with batches.
//
// Start reading at state.go.
package producer
