package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// ConfigResource is an object that has configs.
type ConfigResource struct {
	Type kmsg.ConfigResourceType
	Name string // empty for the default of all brokers
}

// TopicResource returns the config resource of a topic.
func TopicResource(name string) ConfigResource {
	return ConfigResource{kmsg.ConfigResourceTypeTopic, name}
}

// BrokerResource returns the config resource of a broker.
func BrokerResource(id int32) ConfigResource {
	return ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id))}
}

var configResourceKinds = map[kmsg.ConfigResourceType]string{
	kmsg.ConfigResourceTypeTopic:        "topic",
	kmsg.ConfigResourceTypeBroker:       "broker",
	kmsg.ConfigResourceTypeBrokerLogger: "broker-logger",
	kmsg.ConfigResourceTypeGroupConfig:  "group",
}

// CutResource splits the name of an object into its kind, in the singular, and the rest.
// topics/orders and topic:orders are the same object.
func CutResource(s string) (kind, name string, hasName bool) {
	return grammar.CutKind(s)
}

// ParseConfigResource reads topics/NAME, groups/NAME, brokers/ID, broker-loggers/ID, or
// brokers for the default of all brokers.
func ParseConfigResource(s string) (ConfigResource, error) {
	kind, name, hasName := CutResource(s)
	_, notID := strconv.ParseUint(name, 10, 31)
	for resourceType, known := range configResourceKinds {
		named := name != "" && len(name) <= math.MaxInt16 && (notID == nil || !strings.HasPrefix(kind, "broker"))
		if kind == known && (named || (kind == "broker" && !hasName)) {
			return ConfigResource{resourceType, name}, nil
		}
	}
	return ConfigResource{}, fmt.Errorf("%q is not a resource; expected topics/NAME, groups/NAME, brokers/ID, broker-loggers/ID, or brokers for the cluster default", s)
}

func (r ConfigResource) String() string {
	if r.Name == "" {
		return configResourceKinds[r.Type] + "s"
	}
	return configResourceKinds[r.Type] + "s/" + r.Name
}

// namesBroker reports whether only one broker has the resource.
func (r ConfigResource) namesBroker() bool {
	return r.Name != "" && (r.Type == kmsg.ConfigResourceTypeBroker || r.Type == kmsg.ConfigResourceTypeBrokerLogger)
}

// ConfigEntry is the effective value of one config.
type ConfigEntry struct {
	Name      string  `json:"name"`
	Value     *string `json:"value"`  // nil if unset or sensitive
	Source    string  `json:"source"` // Kafka's name, such as DYNAMIC_TOPIC_CONFIG
	Sensitive bool    `json:"sensitive"`
}

// IsDefault reports whether nobody has set the config.
func (e ConfigEntry) IsDefault() bool { return e.Source == kmsg.ConfigSourceDefaultConfig.String() }

// Configs returns all configs of a resource, by name. If the client was given controllers, it returns
// only the dynamic configs of a broker, and needs the permissions of ReadMetadataLog for them.
func (c *Client) Configs(ctx context.Context, r ConfigResource) (entries []ConfigEntry, _ error) {
	err := c.runOnConfigs(ctx, func(ctx context.Context) (err error) {
		if err := c.checkBroker(ctx, r); err != nil {
			return err
		}
		entries, err = c.configs(ctx, r)
		return err
	})
	return entries, err
}

// checkBroker refuses a broker that is not running, which franz-go would wait for.
func (c *Client) checkBroker(ctx context.Context, r ConfigResource) error {
	if c.kgo == nil || !r.namesBroker() {
		return nil
	}
	brokers, err := c.brokers(ctx)
	if err == nil && !slices.ContainsFunc(brokers, func(b Broker) bool { return !b.Fenced && BrokerResource(b.ID).Name == r.Name }) {
		advice := ""
		if r.Type == kmsg.ConfigResourceTypeBroker {
			advice = ", and --bootstrap-controller reaches the dynamic configs of one that is down"
		}
		return fmt.Errorf("broker %s is not running; klamm broker list shows the brokers%s", r.Name, advice)
	}
	return err
}

func (c *Client) configs(ctx context.Context, r ConfigResource) ([]ConfigEntry, error) {
	if c.onlyInLog(r) {
		described, err := c.configsInLog(ctx, r)
		return entriesOf(described), err
	}
	if r.namesBroker() {
		return configsFrom(ctx, c.configNode(), r)
	}
	return configsFrom(ctx, &configReader{c: c}, r)
}

// configsOfAnyBroker returns the configs of the first running broker that responds within searchTimeout. It begins
// with the bootstrap broker, which is known to be reachable.
func (c *Client) configsOfAnyBroker(ctx context.Context) (entries []ConfigEntry, _ error) {
	brokers, err := c.brokers(ctx)
	brokers, seed := unfenced(brokers), text(c.seed.Load())
	slices.SortStableFunc(brokers, func(a, b Broker) int { return boolInt(b.Address == seed) - boolInt(a.Address == seed) })
	for _, b := range brokers {
		entries, err = configsFrom(ctx, c.brokerWithin(c.withLinkDelay(searchTimeout), b.ID), BrokerResource(b.ID))
		if !isNoResponse(err) || ctx.Err() != nil {
			break
		}
	}
	return entries, err
}

func configsFrom(ctx context.Context, node kmsg.Requestor, r ConfigResource) ([]ConfigEntry, error) {
	all, err := describeConfigs(ctx, node, []ConfigResource{r})
	if entries, ok := all[r]; ok || err != nil {
		return entries, err
	}
	return nil, fmt.Errorf("%s: %w", r, refusal(protocol.ErrUnknownTopicOrPartition, nil))
}

// resourcesPerRequest keeps requests for all topics of a large cluster small.
const resourcesPerRequest = 1000

// describeConfigs returns the named configs of resources, or all. It omits topics that do
// not exist.
func describeConfigs(ctx context.Context, from kmsg.Requestor, resources []ConfigResource, names ...string) (map[ConfigResource][]ConfigEntry, error) {
	all := make(map[ConfigResource][]ConfigEntry)
	for some := range slices.Chunk(resources, resourcesPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, r := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: r.Type, ResourceName: r.Name, ConfigNames: names})
		}
		resp, err := req.RequestWith(ctx, from)
		if err != nil {
			return nil, err
		}
		for _, described := range resp.Resources {
			r := ConfigResource{described.ResourceType, described.ResourceName}
			if code := protocol.Error(described.ErrorCode); code == protocol.ErrUnknownTopicOrPartition {
				continue
			} else if code != protocol.None {
				return nil, fmt.Errorf("%s: %w", r, refusal(code, described.ErrorMessage))
			}
			all[r] = entriesOf(described.Configs)
		}
	}
	return all, nil
}

type describedConfig = kmsg.DescribeConfigsResponseResourceConfig

// entriesOf sorts the entries by name.
func entriesOf(described []describedConfig) []ConfigEntry {
	entries := []ConfigEntry{}
	for _, e := range described {
		entries = append(entries, entryOf(e))
	}
	slices.SortFunc(entries, func(a, b ConfigEntry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

func entryOf(e describedConfig) ConfigEntry {
	return ConfigEntry{Name: e.Name, Value: e.Value, Source: sourceName(e.Source), Sensitive: e.IsSensitive}
}

func sourceName(source kmsg.ConfigSource) string {
	if source == kmsg.ConfigSourceGroupConfig {
		return "DYNAMIC_GROUP_CONFIG" // kmsg has a name of its own
	}
	return source.String()
}

// ConfigChanges maps configs to their new values. A nil value restores the default.
type ConfigChanges map[string]*string

// AlterConfigs changes configs of a resource atomically, and leaves its others as they are.
func (c *Client) AlterConfigs(ctx context.Context, r ConfigResource, changes ConfigChanges) error {
	return c.changeConfigs(ctx, r, changes, false)
}

// ValidateConfigs asks the cluster whether AlterConfigs would succeed, and changes nothing.
func (c *Client) ValidateConfigs(ctx context.Context, r ConfigResource, changes ConfigChanges) error {
	return c.changeConfigs(ctx, r, changes, true)
}

func (c *Client) changeConfigs(ctx context.Context, r ConfigResource, changes ConfigChanges, validateOnly bool) error {
	return changes.Explain(r, c.runOnConfigs(ctx, func(ctx context.Context) error {
		if err := c.checkBroker(ctx, r); err != nil {
			return err
		}
		if err := c.checkConfigNames(ctx, r, changes); err != nil {
			return err
		}
		if err := c.checkClusterFeature(ctx, r, changes); err != nil {
			return err
		}
		if c.ConfigsBypassBrokers(r) {
			if err := changes.checkValuesWithoutBroker(r); err != nil {
				return err
			}
		}
		return c.alterConfigs(ctx, map[ConfigResource]ConfigChanges{r: changes}, validateOnly)
	}))
}

// checkConfigNames refuses the misspelt names that brokers would accept without effect: any
// in a deletion, and any of a broker. It passes what it is not allowed to look up.
func (c *Client) checkConfigNames(ctx context.Context, r ConfigResource, changes ConfigChanges) error {
	if c.ConfigsBypassBrokers(r) {
		return c.checkNamesWithoutBroker(ctx, r, changes)
	}
	known, err := c.configs(ctx, r)
	if r.Type == kmsg.ConfigResourceTypeBroker && err == nil && r.Name == "" {
		var all []ConfigEntry // the default lists only what is set
		all, err = c.configsOfAnyBroker(ctx)
		known = append(known, all...)
	}
	if err != nil {
		return nil
	}
	return changes.checkNames(r, known)
}

func (changes ConfigChanges) checkNames(r ConfigResource, known []ConfigEntry) error {
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		// Brokers do not list these until they are set.
		unlisted := strings.HasPrefix(name, "listener.name.") || config.IsProviderKey(name) || strings.HasPrefix(name, config.BackupPrefix) ||
			strings.Contains(name, ".throttled.rate") || name == "replica.alter.log.dirs.io.max.bytes.per.second" ||
			(strings.HasPrefix(name, "klamm.") && config.DynamicMode(name) != config.ReadOnly)
		if !unlisted && !slices.ContainsFunc(known, func(e ConfigEntry) bool { return e.Name == name }) &&
			(changes[name] == nil || r.Type == kmsg.ConfigResourceTypeBroker) {
			return fmt.Errorf("%s has no config %q; klamm config describe --all lists the configs", r, name)
		}
	}
	return nil
}

func (c *Client) alterConfigs(ctx context.Context, changes map[ConfigResource]ConfigChanges, validateOnly bool) error {
	var errs []error
	for some := range slices.Chunk(slices.Collect(maps.Keys(changes)), resourcesPerRequest) {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = validateOnly
		for _, r := range some {
			altered := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: r.Type, ResourceName: r.Name}
			for name, value := range changes[r] {
				op := kmsg.IncrementalAlterConfigOpSet
				if value == nil {
					op = kmsg.IncrementalAlterConfigOpDelete
				}
				altered.Configs = append(altered.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: op, Value: value})
			}
			req.Resources = append(req.Resources, altered)
		}
		resp, err := req.RequestWith(ctx, c.configNode())
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if err := refusal(protocol.Error(r.ErrorCode), r.ErrorMessage); err != nil && len(errs) < maxProblems {
				errs = append(errs, fmt.Errorf("%s: %w", ConfigResource{r.ResourceType, r.ResourceName}, err))
			}
		}
	}
	return errors.Join(errs...)
}
