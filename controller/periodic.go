package controller

import (
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// periodicTask is a scan of the image that the active controller repeats.
type periodicTask struct {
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
func (c *Controller) periodicTasks(began time.Time) []*periodicTask {
	var out []*periodicTask
	for _, one := range []periodicTask{
		{name: electLeaderless, every: noLease, decide: decide.ElectLeaderless, done: "elected leaders for offline partitions"},
		{name: "Rebalance", every: c.cfg.RebalanceInterval, decide: decide.Rebalance, done: "elected preferred leaders"},
		{
			name:   "ElectUnclean",
			every:  c.cfg.UncleanInterval,
			decide: decide.ElectUnclean,
			done:   "elected leaders that may have lost records",
		},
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
const maxTaskChanges = 1000

// runTask runs a task. If there is more to do, the task continues in the next round.
func (a *activeState) runTask(task *periodicTask) []record.Record {
	records, more := task.decide(a.pending, maxTaskChanges, a.c.cfg.Env)
	task.queued, task.next = false, time.Now()
	if !more {
		task.next = task.next.Add(task.every)
	}
	if len(records) > 0 && task.done != "" {
		a.c.logger.Info().Int("partitions", len(records)).Msg(task.done)
	}
	return records
}

// schedule makes a task due now.
func (a *activeState) schedule(name string) {
	for _, task := range a.tasks {
		if task.name == name {
			task.next = time.Now()
		}
	}
}
