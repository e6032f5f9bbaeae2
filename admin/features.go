package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Feature is a feature flag of the cluster, such as metadata.version.
type Feature struct {
	Name  string `json:"name"`
	Level int16  `json:"level"` // 0 if it is disabled
	// MinLevel and MaxLevel are what the broker that responded supports.
	MinLevel int16 `json:"minLevel"`
	MaxLevel int16 `json:"maxLevel"`
}

// Features lists the features by name.
func (c *Client) Features(ctx context.Context) (features []Feature, err error) {
	err = c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "1"
		resp, err := req.RequestWith(ctx, conn)
		if err != nil {
			return err
		}
		features = []Feature{}
		for _, supported := range resp.SupportedFeatures {
			f := Feature{Name: supported.Name, MinLevel: supported.MinVersion, MaxLevel: supported.MaxVersion}
			for _, finalized := range resp.FinalizedFeatures {
				if finalized.Name == f.Name {
					f.Level = finalized.MaxVersionLevel
				}
			}
			features = append(features, f)
		}
		slices.SortFunc(features, func(a, b Feature) int { return strings.Compare(a.Name, b.Name) })
		return refusal(protocol.Error(resp.ErrorCode), nil)
	})
	return features, err
}

// UpgradeType says which changes of a feature's level are allowed (KIP-778).
type UpgradeType int8

// The values of UpgradeType.
const (
	Upgrade UpgradeType = 1 + iota
	SafeDowngrade
	UnsafeDowngrade // may lose metadata
)

// UpdateFeatures sets the levels of features. With validateOnly, it only checks that it could.
func (c *Client) UpdateFeatures(ctx context.Context, levels map[string]int16, how UpgradeType, validateOnly bool) error {
	// kadm would drop the controller's message, which names the node that is too old.
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = timeoutMs(c.cfg.Timeout), validateOnly
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		req.FeatureUpdates = append(req.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: levels[name], UpgradeType: int8(how)})
	}
	return c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		resp, err := req.RequestWith(ctx, conn)
		if err != nil {
			return err
		}
		err = final(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
		for _, r := range resp.Results {
			err = cmp.Or(err, final(protocol.Error(r.ErrorCode), r.ErrorMessage))
		}
		return err
	})
}
