// Package controller is the active controller, which decides all metadata changes of a
// cluster in one order.
//
// It owns that order, the broker sessions and the responses. The decisions themselves
// are functions in controller/decide, and state changes only when the log is replayed.
//
//	c := controller.New(cfg, log, images, logger)
//	go c.Run(ctx)                  // becomes active whenever this node leads the log
//	pending := c.CreateTopics(req, principal, deadline)
//	change, err := pending.Wait(ctx) // after the commit
//
// A request becomes an op in a bounded queue. One batch is in flight at a time, and the
// ops that arrive meanwhile form the next round. Each op is decided on the committed image plus the
// earlier decisions of its round. A batch holds at most 10,000 records or 1 MiB. Every response
// waits for the commit, even "already exists", because the state that it saw may be uncommitted
// (invariant 9). A larger atomic change is wrapped in a metadata transaction. A change to all
// partitions of a broker is split over several rounds (decision.more), and the next active
// controller finishes it if necessary.
//
// The controller becomes active once the first entry of its epoch is replayed, and grants
// every broker a new session. It resigns when leadership ends or the outcome of a batch
// is unknown. Waiting ops then get NOT_CONTROLLER; no decision is carried into another
// epoch (invariant 11).
//
// A broker is fenced when its session expires or, with Config.Probe, as soon as its process
// is known to have exited (evidence.go). With Config.EarlyFencing, the controller evicts a broker
// before its session expires if several nodes report that it does not respond, or if its disk
// hangs. The eviction covers only the partitions that keep their acknowledged records and a second
// copy without the broker (silence.go, invariant 31), and lasts for a hold (evictions.go). After
// an outage of the quorum, a restarted broker need not wait for its previous session to expire if
// its registration proves that the previous process has ended (restart.go). Voters change one at a
// time (voters.go, KIP-853): the caller waits for Raft outside the loop, and the record goes
// through the queue.
//
// Run's goroutine owns the active state, the pending image and the sessions. It starts
// one goroutine for Propose, and the failure detector starts goroutines to dial. Only the queue and
// the detector have a mutex.
//
// Kafka pipelines batches and keeps a timeline of uncommitted states. Rounds are simpler,
// and reach the same throughput because they grow under load.
//
// Start reading at controller.go, then active.go.
package controller
