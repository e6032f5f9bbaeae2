package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
)

// UnappliedConfigs returns the dynamic configs that a broker has not applied, each with the value in
// effect, and with the stored one as NewValue. Kafka's brokers keep their values if they reject an update.
func (c *Client) UnappliedConfigs(ctx context.Context, broker int32) ([]ConfigChange, error) {
	return call(ctx, c, func(ctx context.Context) ([]ConfigChange, error) {
		described, err := c.configsWithSynonyms(ctx, BrokerResource(broker), nil)
		return unapplied(described), err
	})
}

func unapplied(described []describedConfig) (found []ConfigChange) {
	for _, e := range described {
		key, known := config.BrokerKey(e.Name)
		if !known || len(e.ConfigSynonyms) == 0 {
			continue
		}
		stored := e.ConfigSynonyms[0]
		isDynamic := stored.Source == kmsg.ConfigSourceDynamicBrokerConfig || stored.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
		if isDynamic && key.Normalize(text(stored.Value)) != key.Normalize(text(e.Value)) {
			found = append(found, ConfigChange{ConfigEntry: entryOf(e), NewValue: stored.Value})
		}
	}
	return found
}
