package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// This file lets a client that was given controllers read and change configs. That repairs a
// dynamic config with which no broker starts.

// configNode returns the receiver of requests about configs: the brokers, or the active controller.
func (c *Client) configNode() kmsg.Requestor {
	if c.kgo == nil {
		return bootstrapBroker{c}
	}
	return c.kgo
}

// configReader receives the requests of one operation for configs that every broker has: those of
// topics and groups, and the cluster's default.
type configReader struct {
	c      *Client
	broker kmsg.Requestor // the first request finds it
}

func (r *configReader) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if r.c.kgo == nil {
		return bootstrapBroker{r.c}.Request(ctx, req)
	}
	if r.broker == nil {
		// respondingBroker would make MetadataIsStale ask this broker instead of the broker that has listed the metadata.
		r.broker, _ = r.c.findBroker(ctx, metadataRequestWithoutTopics())
	}
	return r.broker.Request(ctx, req)
}

// runOnConfigs is run for an operation that the controllers serve too.
func (c *Client) runOnConfigs(ctx context.Context, do func(context.Context) error) error {
	if c.kgo == nil {
		return do(ctx) // each request has the timeout
	}
	return c.run(ctx, do)
}

// ConfigsBypassBrokers reports whether the resource has broker configs, and the client was given
// controllers. The client then checks a change instead of a broker, and only the dynamic configs can be listed.
func (c *Client) ConfigsBypassBrokers(r ConfigResource) bool {
	return c.kgo == nil && r.Type == kmsg.ConfigResourceTypeBroker
}

// onlyInLog reports whether the configs must be read from the metadata log, because a controller
// describes no broker but itself.
func (c *Client) onlyInLog(r ConfigResource) bool { return c.ConfigsBypassBrokers(r) && r.Name != "" }

// configsInLog returns the dynamic configs of a broker, by name.
func (c *Client) configsInLog(ctx context.Context, broker ConfigResource) (described []describedConfig, _ error) {
	err := c.ReadMetadataLog(ctx, func(src inspect.Source) error {
		img, err := inspect.ReadImage(src, inspect.At{})
		if err != nil {
			return err
		}
		own := maps.Collect(img.Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: broker.Name}))
		if len(own) == 0 && !isRegistered(img, broker.Name) {
			return fmt.Errorf("no node with ID %s is registered", broker.Name)
		}
		described = describeStored(broker, own, maps.Collect(img.Configs(metadata.Resource{Type: metadata.ResourceBroker})))
		return nil
	})
	return described, err
}

func isRegistered(img *metadata.Image, name string) bool {
	id, err := grammar.NodeID(name)
	_, isBroker := img.Broker(protocol.NodeID(id))
	_, isController := img.Controller(protocol.NodeID(id))
	return err == nil && (isBroker || isController)
}

// describeStored describes a broker's own configs and those of all brokers as the broker would,
// and so without the values of secrets.
func describeStored(broker ConfigResource, own, ofAll map[string]string) (described []describedConfig) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(ofAll))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		e := describedConfig{Name: name, IsSensitive: mayBeSecret(broker, name)}
		add := func(layer map[string]string, source kmsg.ConfigSource) {
			value, set := layer[name]
			if !set {
				return
			}
			synonym := kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: name, Source: source}
			if !e.IsSensitive {
				synonym.Value = &value
			}
			e.ConfigSynonyms = append(e.ConfigSynonyms, synonym)
		}
		add(own, kmsg.ConfigSourceDynamicBrokerConfig)
		add(ofAll, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
		e.Value, e.Source = e.ConfigSynonyms[0].Value, e.ConfigSynonyms[0].Source
		described = append(described, e)
	}
	return described
}

// checkNamesWithoutBroker is checkConfigNames by this client's own list of keys. A key that is not
// in the list may still be changed if the resource has it.
func (c *Client) checkNamesWithoutBroker(ctx context.Context, r ConfigResource, changes ConfigChanges) error {
	var known []ConfigEntry
	for _, name := range settableKeys(r) {
		known = append(known, ConfigEntry{Name: name})
	}
	if changes.checkNames(r, known) == nil {
		return nil
	}
	stored, err := c.configs(ctx, r)
	if err != nil {
		return nil
	}
	return changes.checkNames(r, append(known, stored...))
}

// checkValuesWithoutBroker refuses what a broker with default settings would refuse, because the
// controllers of Kafka and of earlier releases store any value.
// Deletions always pass, because they are the repair.
func (changes ConfigChanges) checkValuesWithoutBroker(r ConfigResource) error {
	values := make(map[string]string)
	for name, value := range changes {
		if value != nil {
			values[name] = *value
		}
	}
	// The broker's current values are unknown. With the new ones in their place, no step is too large.
	current := config.Layers{Static: config.FromMap(values)}
	if err := cmp.Or(config.ValidateDynamic(values, r.Name != "", current), config.ValidateConflicts(config.Layers{}, current)); err != nil {
		return fmt.Errorf("%s: %w (if the broker's other configs make this valid, use --bootstrap-server)", r, err)
	}
	return nil
}
