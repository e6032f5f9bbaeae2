package controller

import (
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/protocol"
)

// completeRecovery returns the op that completes a recovery of the metadata, if one is pending. If
// the controller resigns before the commit, it starts over when it is active again.
func (a *activeState) completeRecovery() []*op {
	if a.c.cfg.Recovered == nil || a.c.recoveryDone.Load() {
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
			a.c.recoveryDone.Store(true)
			err = a.c.cfg.Recovered()
		}
		if err != nil && a.ctx.Err() == nil {
			a.c.logger.Warn().Err(err).Msg("the last step of the metadata recovery failed, and will be repeated")
		}
	})
	return []*op{p.op}
}
