// Package inflight tracks the in-flight records of one share partition (KIP-932). It has no
// clock, lock or I/O.
//
// A Window covers the offsets from the share partition's start offset up to the highest offset that
// was delivered. It stores them as runs of equal state, so an operation costs the same for 5
// records as for 5,000.
//
//	from, to, ok := w.Plan(demand, rules)      // which offsets to read from the log
//	got := w.Acquire(now, demand, rules, from, batches)
//	err := w.Acknowledge(now, member, rules, acks)
//	changes := w.TakeChanges()                 // what to write to the share coordinator
//
// Changes take effect at once and are never rolled back. The caller confirms an
// acknowledgement only when its changes are durable. If they cannot be written, it discards
// the window and loads a new one.
//
// Differences from Kafka:
//   - Transaction markers and the gaps between batches are archived without being delivered.
//     In Kafka, a consumer acquires them and acknowledges them as gaps.
//   - The start offset advances before the change is written to the share coordinator, so the next
//     records need not wait for that write.
//
// Start reading at Window, then Acquire.
package inflight
