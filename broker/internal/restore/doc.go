// Package restore loads the partitions of a restored topic from a recovery point (package point).
//
// klamm backup restore creates the topic with an origin (metadata.Origin), which names the recovery point, in
// the state "loading". Each leader then appends the batches at their offsets, in its own leader epoch,
// and the followers replicate them. A new leader continues at its log end offset, so the only state is
// the log. A tiered partition borrows the backup's segments instead: its manifest refers to them, and the
// leader appends only the batches that follow them.
//
// Transactions keep their records and markers, under producer IDs that no client has. A transaction that
// is open at the end of the partition gets a commit or abort marker, as the point specifies. Batches
// outside of transactions lose their producer ID. An earlier restore can have left a transaction's
// records and its marker under different producer IDs, which point.Backup.Replay corrects.
//
// If the origin allows gaps, the leader borrows no segments, and appends the batches that
// point.Backup.Salvage can still read. If an object is lost after it was loaded, the log still has its
// records, so the leader reports the gaps of the log rather than those of the backup.
//
// The command opens the topic to clients once all leaders report that they are done. The unfenced broker
// with the lowest ID ends the restore when no manifest has borrowed segments any more. If backup is
// enabled, that broker also waits for an atomic point that has the topic without borrowed segments.
//
// Run owns a scheduler, its workers, and the check that ends restores. The mutexes are leaves. Start
// reading at loader.run.
package restore
