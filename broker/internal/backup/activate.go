package backup

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// The controllers of a new cluster may register their features after the first broker has started. A refusal is
// therefore retried, with pauses that double from the first to the last.
const (
	firstActivationPause = 250 * time.Millisecond
	lastActivationPause  = 2 * time.Second
)

// StoreActivator returns a Config.ActivateStore that sends its request to the active controller.
func StoreActivator(controller peer.Controller) func(context.Context) error {
	return func(ctx context.Context) error {
		backoff := wait.NewBackoff(firstActivationPause, lastActivationPause)
		for {
			err := activateStore(ctx, controller)
			if !errors.Is(err, protocol.ErrInvalidUpdateVersion) || backoff.Last() == lastActivationPause || !backoff.Sleep(ctx) {
				return err
			}
		}
	}
}

func activateStore(ctx context.Context, controller peer.Controller) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.Remote, MaxVersionLevel: 1, UpgradeType: 1}}
	resp, err := controller.Do(ctx, req)
	if err != nil {
		return err
	}
	result := resp.(*kmsg.UpdateFeaturesResponse)
	return peer.ErrorOf(result.ErrorCode, result.ErrorMessage)
}
