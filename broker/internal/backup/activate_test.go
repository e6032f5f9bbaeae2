package backup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// lateVoter is a controller that refuses the feature until another voter has registered.
type lateVoter struct{ registersAt time.Time }

func (c lateVoter) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	if time.Now().Before(c.registersAt) {
		resp.ErrorCode = int16(protocol.ErrInvalidUpdateVersion)
	}
	return resp, nil
}

func TestActivationWaitsBrieflyForTheControllersOfANewCluster(t *testing.T) {
	for delay, want := range map[time.Duration]error{3 * time.Second: nil, time.Hour: protocol.ErrInvalidUpdateVersion} {
		synctest.Test(t, func(t *testing.T) {
			activate := StoreActivator(lateVoter{time.Now().Add(delay)})
			if err := activate(t.Context()); !errors.Is(err, want) {
				t.Errorf("with a voter that registers after %v, the result is %v, want %v", delay, err, want)
			}
		})
	}
}
