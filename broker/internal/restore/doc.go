// Package restore loads the partitions of a restored topic from a recovery point (package point).
//
// klamm restore creates the topic with an origin in the state "loading". Each leader then appends
// the batches at their offsets, in its own leader epoch, and the followers replicate them. A new leader
// continues at its log end offset, so the only state is the log. A tiered partition borrows the
// backup's segments instead, and appends only what follows them.
//
// Transactions keep their records and markers, under producer IDs that no client has. Those that
// are open at the end get a marker, as the point says. Other batches lose their producer.
// point.Backup.Replay mends the transactions that an earlier restore has left under two IDs.
// If the origin allows gaps, the leader borrows nothing, and appends what point.Backup.Salvage finds.
// The log then stands in for objects that are lost after they were loaded, and the leader reports its gaps.
//
// The command opens the topic to clients once all leaders report that they are done. The unfenced broker
// with the lowest ID ends the restore when no manifest has borrowed segments any more. With the
// backup on, it also waits for an atomic point that has the topic without such segments.
//
// Run owns a scheduler, its workers, and that check. The mutexes are leaves. Start reading at loader.run.
package restore
