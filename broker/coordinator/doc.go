// Package coordinator is the engine that all coordinators run on. A coordinator keeps its state in
// memory and in the partitions of an internal topic, which is compacted unless it is
// __share_group_state. One goroutine per partition changes that state.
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
// A reply can depend on any record that was appended before it, so it is sent when the last of
// those records is committed. So no client sees state that a new leader might lack, and the shard's
// loop never waits for replicas. The caller waits instead, like a Produce with acks=all. Effects
// outside the partition, such as transaction markers, wait in the same way (Outcome.AfterCommit).
// Queued writes that are independent share a batch (Combiner). A machine that remembers what its
// uncommitted records have replaced can reply without that wait (CommitTracker).
//
// Another broker may have become the leader without the shard knowing it. In Kafka's three
// coordinator topics, a reply therefore also waits for the commit of a record that was appended
// after its call arrived. That commit proves that the shard still leads. If there is no such
// record, the shard appends a barrier: a record that changes no state, and that the machine replays
// like any tombstone (barrier.go). The followers can confirm the leader epoch in place of a barrier,
// and so can the controller, if the barrier is refused or its commit is late. Package proof explains
// the reasons, and the exceptions for heartbeats and for requests that describe state.
//
// Goroutines: Run, one loop per shard, one more per shard that loads or uses AfterCommit, up to
// two per shard that waits for a proof, and one per pending task (Outcome.Tasks).
// Submit never blocks: a full queue returns COORDINATOR_LOAD_IN_PROGRESS. All locks are leaf locks.
//
// Differences from Kafka: Kafka serves reads from a snapshot of the committed state, even after the
// coordinator has been replaced. klamm delays the reply until it has a proof. Kafka takes all that it has
// loaded as committed, while klamm waits for the high watermark before it shows those records.
//
// Start reading at Machine, then shard.run.
package coordinator
