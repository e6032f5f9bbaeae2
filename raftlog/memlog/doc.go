// Package memlog implements raftlog's contract in memory, for tests. It uses no disk,
// network or clock, and starts no goroutines.
//
// By default a Log leads as soon as it runs, and commits each proposal on the
// proposer's goroutine. A test can also control each step:
//
//	l.Hold()                 // proposals now wait, appended but not committed
//	l.Pending()              // lists them
//	l.Commit()               // commits and applies; the proposer gets its offset
//	l.Lose()                 // the proposer gets an unknown outcome, and later
//	l.Commit(); l.Forget()   //   the entry is committed, or dropped
//	l.Depose(2); l.Append(…) // node 2 leads a new term and commits entries
//	l.Lead()                 // this node leads a new term
//
// Passing an earlier Log's Disk to New simulates a restart. A Member is one log of a
// quorum, with terms, elections and partial replication. raftlog/contract_test.go runs
// the same tests on this package and on the real engine.
//
// Lock order: the mutex named step, which is held while the state machine runs, then either mu or
// the disk's lock.
//
// Start reading at Log.Propose, or at Member.
package memlog
