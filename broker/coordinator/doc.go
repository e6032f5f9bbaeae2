// Package coordinator is the engine under every coordinator: state that is kept in
// memory and in a compacted partition, and changed by one goroutine per partition.
//
// The state itself is a Machine, a plain value without a clock, a lock or I/O.
// Handle takes an event and returns records, replies and timers; Replay applies a
// record. The engine appends the records, replays them, and sends the replies once
// the records are committed.
//
//	c := coordinator.New(coordinator.Config{Topic: …, NewMachine: …, Partition: …}, log)
//	go c.Run(ctx)       // owns the loops
//	c.Apply(delta, img) // follows leader changes
//	call := c.Submit(partition, event)
//	result, err := call.Wait(ctx)
//
// A shard is one partition in one leader epoch. It first loads the log, and callers
// get COORDINATOR_LOAD_IN_PROGRESS meanwhile. A load that fails, for example on a
// corrupt batch, is retried with backoff: a shard never serves partial state. A shard
// appends only in its own epoch. When the epoch changes it ends, and waiting callers
// get NOT_COORDINATOR.
//
// A reply is based on all records appended so far, and is sent when the last of them
// is committed. So no client sees state that a new leader might lack, and the loop
// never waits for replicas. The caller waits instead, like a Produce with acks=all.
// Effects outside the partition, such as transaction markers, wait in the same way
// (Outcome.AfterCommit). Queued writes that are independent share a batch (Combiner).
//
// A shard may have been replaced without knowing it. In Kafka's three coordinator topics, a
// reply therefore also waits for a record that was appended after its call arrived. If there is
// none, the shard appends a barrier, which the machine replays like any tombstone (barrier.go).
// If the barrier is refused or late, the controller's confirmation of the leader epoch serves too.
// Package proof has the reasons, and the exceptions for heartbeats and descriptions.
//
// Goroutines: Run, one loop per shard, one more per shard that loads or uses AfterCommit, up to
// two per shard that waits for a proof, and one per pending task (Outcome.Tasks).
// Submit never blocks: a full queue returns COORDINATOR_LOAD_IN_PROGRESS. All locks are
// leaves.
//
// Differences from Kafka: Kafka serves reads from a snapshot of the committed state,
// also after it has been replaced, while klamm delays the reply. Kafka loads to the log end
// at once, while klamm waits for the high watermark to reach it.
//
// Start reading at Machine, then shard.run.
package coordinator
