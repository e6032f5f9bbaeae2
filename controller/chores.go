package controller

import (
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// periodicTask is a scan of the image that the active controller repeats.
type chore struct {
	name, done string // done is the log message for changed partitions, if any
	every      time.Duration
	next       time.Time // when it is due
	queued     bool      // an op for it is in the queue
	// decide changes up to most partitions, and reports whether there may be more.
	decide func(img *metadata.Image, most int, env decide.Env) (records []record.Record, more bool)
}

// electLeaderless names the task that runs when the controller becomes active, and when a broker
// returns.
const electLeaderless = "ElectLeaders"

// periodicTasks returns the tasks of a controller that became active at began.
func (c *Controller) chores(began time.Time) []*chore {
	var out []*chore
	for _, one := range []chore{
		{name: electLeaderless, every: noLease, decide: decide.ElectLeaderless, done: "elected leaders for offline partitions"},
		{name: "Rebalance", every: c.cfg.RebalanceInterval, decide: decide.Rebalance, done: "elected preferred leaders"},
		{name: "ElectUnclean", every: c.cfg.UncleanInterval, decide: decide.ElectUnclean, done: "elected leaders that may have lost records"},
		{name: "RemoveExpiredTokens", every: c.cfg.Env.Tokens.CheckInterval, decide: removeExpiredTokens},
	} {
		if one.every > 0 {
			one.next = began.Add(one.every)
			if one.name == electLeaderless {
				one.next = began
			}
			out = append(out, &one)
		}
	}
	return out
}

// maxTaskChanges bounds the partitions that a task changes in one round, so that it does not delay
// other changes.
const maxChore = 1000

// runTask runs a task. If there is more to do, the task continues in the next round.
func (o *office) do(of *chore) []record.Record {
	records, more := of.decide(o.pending, maxChore, o.c.cfg.Env)
	of.queued, of.next = false, time.Now()
	if !more {
		of.next = of.next.Add(of.every)
	}
	if len(records) > 0 && of.done != "" {
		o.c.logger.Info().Int("partitions", len(records)).Msg(of.done)
	}
	return records
}

// schedule makes a task due now.
func (o *office) soon(name string) {
	for _, chore := range o.chores {
		if chore.name == name {
			chore.next = time.Now()
		}
	}
}
