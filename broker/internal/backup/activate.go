package backup

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/metadata/feature"
)

// StoreActivator returns a Config.ActivateStore that sends its request to the active controller.
func StoreActivator(controller peer.Controller) func(context.Context) error {
	return func(ctx context.Context) error {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.Remote, MaxVersionLevel: 1, UpgradeType: 1}}
		resp, err := controller.Do(ctx, req)
		if err != nil {
			return err
		}
		result := resp.(*kmsg.UpdateFeaturesResponse)
		return peer.ErrorOf(result.ErrorCode, result.ErrorMessage)
	}
}
