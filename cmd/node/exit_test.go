package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/node/host"
)

func TestOnlyAFailedQuorumMemberLimitsTheShutdown(t *testing.T) {
	failure, slow := errors.New("the disk hangs"), errors.New("the shutdown has ended")
	for name, c := range map[string]struct{ task, want error }{
		"failed member":  {task: failure, want: failure},
		"healthy member": {want: slow},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &node{quorumStage: make(chan *host.Stage, 1)}
				err := n.runWithExitLimit(func() error {
					stage := host.NewStage(t.Context())
					n.quorumStage <- stage
					stage.Go(func(context.Context) error { return c.task })
					select {
					case <-time.After(time.Hour):
					case <-t.Context().Done():
					}
					return slow
				})
				if !errors.Is(err, c.want) || n.quorumFailed.Load() != (c.task != nil) {
					t.Errorf("got %v, want %v; the node reports a failure: %v", err, c.want, n.quorumFailed.Load())
				}
			})
		})
	}
}
