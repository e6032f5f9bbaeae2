package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// TopicCheck compares the existing topics with the topic policies.
type TopicCheck struct {
	// Policies are the klamm.policy keys that the active controller applies.
	Policies map[string]string `json:"policies"`
	// Topics counts those that the principal may describe, without the internal ones.
	Topics     int               `json:"topics"`
	Violations []PolicyViolation `json:"violations"`
	// Problems say whose configs could not be checked.
	Problems []string `json:"problems"`
}

// PolicyViolation is a rule that a topic breaks.
type PolicyViolation struct {
	Topic string `json:"topic"`
	// Rule is the key that sets it.
	Rule string `json:"rule"`
	// Value is the topic's, and Limit the rule's. For a config, both begin with its name.
	Value string `json:"value"`
	Limit string `json:"limit"`
}

// ViolatingTopics counts the topics that break a rule.
func (t *TopicCheck) ViolatingTopics() int {
	return len(slices.CompactFunc(slices.Clone(t.Violations), func(a, b PolicyViolation) bool { return a.Topic == b.Topic }))
}

var errNoPolicies = errors.New("the active controller has no topic policies, because it runs Kafka or an earlier release; upgrade all nodes first")

func (c *Client) policySettings(ctx context.Context) (policy.Settings, error) {
	report, err := c.policyReport(ctx)
	if err != nil {
		return nil, err
	}
	return report.Settings, nil
}

// policiesIfAny returns no settings for a controller that has no topic policies.
func (c *Client) policiesIfAny(ctx context.Context) (policy.Settings, error) {
	settings, err := call(ctx, c, c.policySettings)
	if errors.Is(err, errNoPolicies) {
		return nil, nil
	}
	return settings, err
}

// policyReport asks the active controller, because the policies may be in its file.
func (c *Client) policyReport(ctx context.Context) (*policy.Report, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics, req.TimeoutMillis = []kmsg.ListPartitionReassignmentsRequestTopic{}, timeoutMs(c.cfg.Timeout)
	policy.ReportCall.Ask(req, wire.Empty{})
	resp, err := req.RequestWith(ctx, c.configNode())
	if err == nil {
		err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	report, err := policy.ReportCall.Read(resp)
	switch {
	case errors.Is(err, wire.ErrNoResponse):
		return nil, errNoPolicies
	case err != nil:
		return nil, err
	}
	return &report, nil
}

// CheckTopics lists the violations of the topic policies, by topic. It needs Describe on the cluster,
// and DescribeConfigs on the topics if their configs have limits.
func (c *Client) CheckTopics(ctx context.Context) (*TopicCheck, error) {
	settings, err := call(ctx, c, c.policySettings)
	if err != nil {
		return nil, err
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, err
	}
	return c.checkTopics(ctx, settings, topics)
}

func (c *Client) checkTopics(ctx context.Context, settings policy.Settings, topics []TopicSummary) (*TopicCheck, error) {
	p := policy.New(settings)
	if err := p.Invalid(); err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t TopicSummary) bool { return t.Internal })
	values, missing := c.valuesOnBrokers(ctx, topics, p.LimitedConfigs())
	result := &TopicCheck{Policies: settings, Topics: len(topics), Violations: []PolicyViolation{}, Problems: missing.list()}
	for _, t := range topics {
		onBrokers := func(key string) []policy.Value { return values[topicConfig{t.Name, key}] }
		for _, v := range p.Violations(policy.Topic{Name: t.Name, Partitions: t.Partitions, Replicas: t.ReplicationFactor}, onBrokers) {
			result.Violations = append(result.Violations, PolicyViolation(v))
		}
	}
	return result, nil
}

type topicConfig struct{ topic, key string }

// valuesOnBrokers returns the distinct effective values of some topic configs. It asks every running
// broker, because each may have other defaults in its file.
func (c *Client) valuesOnBrokers(ctx context.Context, topics []TopicSummary, keys []string) (values map[topicConfig][]policy.Value, missing problems) {
	if len(keys) == 0 || len(topics) == 0 {
		return nil, missing
	}
	resources := make([]ConfigResource, len(topics))
	for i, t := range topics {
		resources[i] = TopicResource(t.Name)
	}
	brokers, err := call(ctx, c, c.brokers)
	missing.add("brokers", err)
	values = make(map[topicConfig][]policy.Value)
	brokers = unfenced(brokers)
	byBroker, errs := ask.Each(brokers, func(b Broker) (map[ConfigResource][]ConfigEntry, error) {
		return describeConfigs(ctx, c.neededBroker(b.ID), resources, keys...)
	})
	for i, configs := range byBroker {
		missing.add(fmt.Sprint("configs on broker ", brokers[i].ID), errs[i])
		for r, entries := range configs {
			for _, e := range entries {
				key, value := topicConfig{r.Name, e.Name}, policy.Value{Text: text(e.Value)}
				if !slices.Contains(values[key], value) {
					values[key] = append(values[key], value)
				}
			}
		}
	}
	return values, missing
}

// protection returns the protected topics as a broker knows them, or none if the principal lacks
// DescribeConfigs on the cluster. It serves only to inform, because the cluster enforces the protection.
func (c *Client) protection(ctx context.Context) policy.Protection {
	all := ConfigResource{Type: kmsg.ConfigResourceTypeBroker}
	configs, _ := call(ctx, c, func(ctx context.Context) (map[ConfigResource][]ConfigEntry, error) {
		return describeConfigs(ctx, &configReader{c: c}, []ConfigResource{all}, config.PolicyProtectedKey)
	})
	settings := make(policy.Settings)
	for _, e := range configs[all] {
		settings[e.Name] = text(e.Value)
	}
	return policy.NewProtection(settings)
}

// checkInternalDeletion returns the refusal that the deletion of an internal topic would get. It serves only to
// inform, so it returns nil if the policies are unknown.
func (c *Client) checkInternalDeletion(ctx context.Context, topic string) error {
	if !protocol.IsInternalTopic(topic) {
		return nil
	}
	settings, err := call(ctx, c, c.policySettings)
	if err != nil {
		return nil
	}
	return policy.New(settings).CheckInternalDeletion(topic)
}

// IsProtected reports whether klamm.policy.protected.topics matches a topic. It returns false if the
// principal lacks DescribeConfigs on the cluster.
func (c *Client) IsProtected(ctx context.Context, topic string) bool {
	return c.protection(ctx).Protects(topic)
}

// setsPolicy reports whether the changes give a value to one of the klamm.policy keys.
func (changes ConfigChanges) setsPolicy(r ConfigResource) bool {
	for name, value := range changes {
		if r.Type == kmsg.ConfigResourceTypeBroker && value != nil && strings.HasPrefix(name, config.PolicyPrefix) {
			return true
		}
	}
	return false
}

// checkReplicaPolicy refuses a plan whose replication factors the controller would refuse. It passes
// if the principal may not ask, because the controller decides anyway.
func (c *Client) checkReplicaPolicy(ctx context.Context, plan *Plan) error {
	settings, err := c.policySettings(ctx)
	if err != nil {
		return nil
	}
	p := policy.New(settings)
	for _, m := range plan.Moves {
		if err := p.CheckReplicas(m.Topic, len(m.base), len(m.To)); err != nil {
			return err
		}
	}
	return nil
}
