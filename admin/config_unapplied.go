package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
)

// BrokerConfigs returns all configs of a broker, by name. It also returns the dynamic configs that the
// broker has not applied, each with the stored value as NewValue. Kafka's brokers keep their values if
// they reject an update.
func (c *Client) BrokerConfigs(ctx context.Context, broker int32) (all []ConfigEntry, notApplied []ConfigChange, _ error) {
	described, err := call(ctx, c, func(ctx context.Context) ([]describedConfig, error) {
		return c.configsWithSynonyms(ctx, BrokerResource(broker), nil)
	})
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", BrokerResource(broker), err)
	}
	return entriesOf(described), unapplied(described), nil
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
