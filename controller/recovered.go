package controller

import (
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const recoveryFailed = "the last step of the metadata recovery failed, and will be repeated"

// recovery is the progress of what Config.Recovered announces.
type recovery struct {
	nextProducerID int64       // at the start of the node
	done           atomic.Bool // Config.Recovered has been called
}

// completeRecovery returns the op that completes a recovery of the metadata, if one is pending. If
// the controller resigns before the commit, it starts over when it is active again.
func (a *activeState) completeRecovery() []*op {
	if a.c.cfg.Recovered == nil || a.c.recovery.done.Load() {
		return nil
	}
	var next protocol.TopicPartition
	p := newPending(nil, "Metadata recovery", "", time.Time{}, func(a *activeState, _ *struct{}) (decision, error) {
		records, more := decide.SkipLeaderEpochs(a.pending, &next, a.c.cfg.Env)
		return decision{records: records, more: more}, nil
	})
	a.background.Go(func() {
		_, err := p.Wait(a.ctx)
		if err == nil {
			a.c.endRecovery()
		} else if a.ctx.Err() == nil {
			a.c.logger.Warn().Err(err).Msg(recoveryFailed)
		}
	})
	return []*op{p.op}
}

// followRecovery ends a pending recovery that another voter has completed, or that has nothing to do.
// Otherwise this voter would skip epochs at some later election, also in a copy of the cluster, which
// would then take over the original's bucket.
func (c *Controller) followRecovery(img *metadata.Image) {
	if c.cfg.Recovered == nil || c.recovery.done.Load() {
		return
	}
	_, hasStore := img.RemoteStore()
	if img.NextProducerID() >= c.recovery.nextProducerID+remote.RecoveredProducerIDs || (!hasStore && c.isRegisteredIn(img)) {
		c.endRecovery()
	}
}

// isRegisteredIn reports whether an image has this process, and so all that was committed before its start.
func (c *Controller) isRegisteredIn(img *metadata.Image) bool {
	own, registered := img.Controller(c.cfg.Env.NodeID)
	return registered && c.cfg.Registration != nil && own.IncarnationID == c.cfg.Registration.IncarnationID
}

func (c *Controller) endRecovery() {
	if !c.recovery.done.CompareAndSwap(false, true) {
		return
	}
	if err := c.cfg.Recovered(); err != nil {
		c.logger.Warn().Err(err).Msg(recoveryFailed)
	}
}
