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
// A follower joins the ISR when it keeps up, and the high watermark waits for it meanwhile (join.go).
// A follower's parked fetch ends when it is assigned another partition of this leader
// (arrivals.go), and its fetches skip idle partitions (watch.go). A replica moves between
// log directories through a future replica (KIP-113, move.go). A replica that cannot be opened
// withdraws from elections (offline.go). A reassigned replica's log is deleted (delete.go) once
// the added replicas have synced (departure.go).
// Only a leader decides where a log begins (log_start.go).
// Reads below the local log start offset go to a Tier (tier.go).
//
// The type recovery (recovery.go) knows about lost records. Heartbeats report the logs of
// partitions without a leader (log_report.go), and whether they are whole (completeness.go).
// A follower copies records that may have been acknowledged before it truncates them (kept.go).
// The leader reports the records that an unclean election has lost (loss.go).
//
// Other features attach from outside, and work on snapshots of the replicas. broker/internal/repair
// withdraws and repairs damaged replicas (heal.go). broker/internal/tombstone permits the removal
// of tombstones (compaction.go). Partition and storage.Log get a new field only if an append or a
// read needs it.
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
// Run proposes ISR changes (KIP-497) and has one for disk work (maintenance.go) and
// one for departures. RunAssignments reports the replicas' directories (KIP-858), RunMoves copies
// future replicas, and RunHealing and RunRemovals run those two packages. The metadata goroutine
// calls Apply, which uses workers while it runs. A waiting request is a Waiter on which its
// connection's writer blocks. Run also waits for the jobs that outlast Apply (disk_work.go).
//
// PollWrites finds appends and syncs that hang (pending_writes.go).
//
// Requests find their partition without a lock. Lock order: Manager.applying,
// Partition.mu, storage.Log.mu. Starting or finishing a move takes mover.ordering first, and
// finishing also the store's lock on that partition's name. The other locks are leaves. An append holds
// Partition.mu, so the role cannot change during it. Reads and truncations do their I/O without it (rewrite.go).
//
// Differences from Kafka:
//   - There is no purgatory.
//   - An append is reported as committed only under the leadership that made it.
//   - Beyond its log end offset a follower returns OFFSET_NOT_AVAILABLE, so that a
//     consumer does not reset its position.
//   - Partitions are found by topic ID, so a recreated topic never gets an old replica.
//   - A follower applies no retention of its own, and fetches again what it lacks after the
//     log start offset that a leader has decided.
//   - DeleteRecords also waits for eligible replicas that are down.
//   - A replica that a reassignment adds raises the cap of min.insync.replicas only once it is in sync.
//   - A follower must keep up with the LEO to join the ISR. The high watermark is not enough.
//   - An added replica syncs its log before it joins the ISR, and before the replaced one is deleted.
//
// Start reading at Manager.Apply, then Partition.become and AppendAsLeader.
package replica
