// Package replica manages the partitions on this broker: their roles, their ISRs and
// their high watermarks.
//
// Manager.Apply turns each metadata change into a role for every local Partition. A
// Partition appends as the leader, reads for consumers and followers, and wakes the
// requests that wait for it. Package storage holds the logs, broker/api validates batches
// and handles requests, and package fetcher fetches a follower's records.
//
//	p, ok := manager.Partition(topicID, 0)
//	a, err := p.AppendAsLeader(batch, true, storage.AppendOptions{})
//	for done, err := p.Committed(a); !done && err == nil; done, err = p.Committed(a) {
//		p.ParkForCommit(waiter, a)
//		waiter.Wait(ctx, deadline)
//	}
//
// A partition reaches its log only through partitionLog (log.go).
//
// Decisions such as transition and nextHighWatermark are functions over small structs.
// A follower joins the ISR once it keeps up with the LEO. While it proves that, the high watermark
// waits for it (join.go). A follower's parked fetch ends when that follower is assigned another
// partition of this leader (arrivals.go), and fetches skip idle partitions (watch.go). A replica
// moves between log directories through a future replica (KIP-113, move.go). A replica that cannot be
// opened withdraws from elections: it reports its directory as lost, so that the controller does not
// elect it (offline.go). When a reassignment removes a replica, its log is deleted (delete.go) once the
// added replicas have written their copies to disk. That wait is called a departure (departure.go).
// Only a leader decides the log start offset (log_start.go). Reads below the local log start offset go
// to a Tier (tier.go).
//
// The interface named recovery (recovery.go) tracks which logs may have lost records. For each partition
// without a leader, heartbeats report the local log (log_report.go), and whether that log still has
// every record that was appended to it (completeness.go). Before a follower truncates records that may
// have been acknowledged, it copies them to a separate directory (kept.go). The leader reports the records
// that an unclean election has lost (loss.go). It also publishes which followers lack records that it has
// acknowledged with acks=1, so that no early election loses those records (backlog.go).
//
// Other features keep their state in their own packages, and read a copy of each replica's state, such as
// TierState. broker/internal/repair withdraws and repairs damaged replicas (heal.go).
// broker/internal/tombstone permits the removal of tombstones (compaction.go). Partition and storage.Log get
// a new field only if an append or a read needs it.
//
// # What holds a replica back
//
// A replica with a role normally serves producers and consumers as the leader, fetches as a follower, and
// can be elected. Each of the following holds stops some of that. They are separate because they stop
// different things, and because the Manager's sets must be readable while a hanging append holds Partition.mu.
//
//	Hold                Cause                           Stops                     Ends when
//	------------------  ------------------------------  ------------------------  ------------------------------
//	failed directory    The disk has returned an        producers, consumers,     the broker restarts, or the
//	(directories.go)    error.                          fetching, elections       replica is assigned elsewhere.
//
//	Manager.unopened    The log cannot be opened, or    producers, consumers,     a retry opens the log.
//	(offline.go)        its topic config is refused.    fetching, elections
//
//	Manager.postponed   A rewrite or a job of Apply     the change of role; the   the disk work has ended.
//	(disk_work.go)      is using the log.               old role continues
//
//	rewritten           The log is being truncated, or  fetching, changes of      the disk work has ended.
//	(rewrite.go)        exchanged for its moved copy.   role; producers wait
//
//	missedTombstones    An added replica has a          fetching, once the        the log has been emptied, or
//	(compaction.go)     compacted log that may be from  partition has a leader    the replica is in the ISR or
//	                    an earlier assignment.                                    the ELR.
//
//	untruncated         A follower cannot keep a copy   fetching                  a copy succeeds, or the leader
//	(kept.go)           of the records to truncate.                               changes.
//
//	awaitsManifest      Remote storage may have         producers, consumers,     the tier has compared the log,
//	(tier.go)           records that the leader lacks.  its followers' fetches    or gives up on the bucket.
//
//	replacingLog        The leader's log is being       producers, consumers,     LeadAfter returns.
//	(tier.go)           restarted at a later offset.    its followers' fetches
//
//	restore             The leader loads the topic      producers, consumers      the restore finishes.
//	(restore.go)        from a backup.
//
//	mirror              A mirror copies the topic from  producers                 the topic is promoted.
//	(mirror.go)         another cluster.
//
//	withdrawal          The log is damaged or           elections                 the replica has recovered, or
//	(heal.go)           unopened, or its disk is full.                            the partition needs it.
//
//	AwaitsRepair        A follower outside the ISR      fetching                  a repair has restored the
//	(heal.go)           lacks segments.                                           segments.
//
//	RefusesProducers    Another copy of the cluster     producers of tiered       an operator runs
//	(tier.go)           has written to the bucket.      topics                    klamm metadata recover.
//
// # Goroutines and locks
//
// Run proposes ISR changes (KIP-497). It also starts a goroutine for disk work (maintenance.go) and a
// goroutine for departures. RunAssignments reports the replicas' directories (KIP-858), and RunMoves copies
// future replicas. RunHealing runs package repair, and RunRemovals runs package tombstone. The metadata
// goroutine calls Apply, which uses workers while it runs. Apply starts slow disk work as jobs, and Run waits
// for the jobs that are still running when Apply returns (disk_work.go). A waiting request has a Waiter, on
// which the goroutine that writes the connection's responses blocks.
//
// PollWrites finds appends and syncs that hang (pending_writes.go).
//
// Requests find their partition without a lock. Lock order: Manager.applying, Partition.mu, storage.Log.mu.
// Starting or finishing a move takes mover.ordering first. Finishing a move then also takes the store's lock
// on that partition's name. The other locks are leaves, except that of a backlog. An append holds Partition.mu, so the role cannot
// change during it. Reads and truncations do their I/O without that lock (rewrite.go).
//
// # Differences from Kafka
//
//   - There is no purgatory.
//   - An append is reported as committed only if this broker has led without interruption since the append.
//   - Beyond its log end offset a follower returns OFFSET_NOT_AVAILABLE, so that a
//     consumer does not reset its position.
//   - Partitions are found by topic ID, so a recreated topic never gets an old replica.
//   - A follower applies no retention of its own, and fetches again any records that it lacks
//     above the log start offset that a leader has decided.
//   - DeleteRecords also waits for eligible leader replicas (ELR) that are down.
//   - min.insync.replicas is capped at the number of replicas. A replica that a reassignment adds counts
//     for that number only once it is in sync.
//   - A follower must keep up with the LEO to join the ISR. The high watermark is not enough.
//   - An added replica syncs its log before it joins the ISR, and before the replaced replica is deleted.
//
// Start reading at Manager.Apply, then Partition.become and AppendAsLeader.
package replica
