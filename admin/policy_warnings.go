package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/protocol"
)

// policyWarnings describes what new policies mean for the cluster, whether or not they are set yet.
func (c *Client) policyWarnings(ctx context.Context, changes ConfigChanges) (warnings []string) {
	report, err := call(ctx, c, c.policyReport)
	if err != nil {
		return nil
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil
	}
	settings, setsRule := report.Settings, false
	for name, value := range changes {
		if value == nil {
			delete(settings, name)
		} else if strings.HasPrefix(name, config.PolicyPrefix) {
			settings[name], setsRule = *value, setsRule || name != config.PolicyProtectedKey
		}
	}
	p := policy.New(settings)
	if setsRule {
		if check, err := c.checkTopics(ctx, settings, topics); err == nil && len(check.Violations) > 0 {
			warnings = append(warnings, fmt.Sprintf("%d existing topic(s) break these rules; see klamm topic check", check.ViolatingTopics()))
		}
		warnings = append(warnings, defaultWarnings(p, report, c.configsOfRunningBrokers(ctx), changes)...)
	}
	if changes[config.PolicyMinReplicasKey] != nil {
		if brokers, err := c.Brokers(ctx); err == nil && len(brokers) < p.MinReplicas() {
			warnings = append(warnings, fmt.Sprintf("%s is %d, and the cluster has %d broker(s), so new topics are refused", config.PolicyMinReplicasKey, p.MinReplicas(), len(brokers)))
		}
	}
	if strings.TrimSpace(text(changes[config.PolicyProtectedKey])) != "" {
		warnings = append(warnings, protectionWarnings(p.Protection, topics)...)
		warnings = append(warnings, mirroredWarnings(p.Protection, c.mirroredTopics(ctx))...)
	}
	return warnings
}

func protectionWarnings(p policy.Protection, topics []TopicSummary) []string {
	var protected []string
	for _, t := range topics {
		if p.Protects(t.Name) {
			protected = append(protected, t.Name)
		}
	}
	if len(protected) == 0 {
		return []string{config.PolicyProtectedKey + " matches no topic yet; it is a regular expression for whole names, such as orders|ledger-.*"}
	}
	repartition := slices.DeleteFunc(protected, func(name string) bool { return !strings.HasSuffix(name, "-repartition") })
	if len(repartition) > 0 {
		return []string{"Kafka Streams deletes the records that it has processed from its repartition topics, so these will grow while they are protected: " + grammar.Some(repartition)}
	}
	return nil
}

// mirroredTopics returns the topics that are not promoted yet, if the principal may know them.
func (c *Client) mirroredTopics(ctx context.Context) (names []string) {
	mirrors, _ := c.MirrorsIfEnabled(ctx)
	for _, m := range mirrors {
		for _, t := range m.Topics {
			if !t.in(mirrorstate.Promoted) {
				names = append(names, t.Name)
			}
		}
	}
	return names
}

// mirroredWarnings names the protected ones among some mirrored topics.
func mirroredWarnings(p policy.Protection, mirrored []string) []string {
	protected := slices.DeleteFunc(mirrored, func(name string) bool { return !p.Protects(name) })
	if len(protected) == 0 {
		return nil
	}
	return []string{"a mirror deletes the records that its source has deleted, even of a protected topic, so protect these on the source too: " + grammar.Some(protected)}
}

// A request that validates a mirror's topics has at most so many topics and partitions.
const (
	validatedTopics     = 200
	validatedPartitions = 5000
)

// addViolations warns of the topics that the policies would keep a mirror from creating, or cannot protect.
func (p *MirrorPlan) addViolations(ctx context.Context, c *Client, topics []*topicPair) {
	settings, err := call(ctx, c, c.policySettings)
	if err != nil {
		return
	}
	rules := policy.New(settings)
	pending := slices.DeleteFunc(slices.Clone(topics), func(t *topicPair) bool { return t.fate != toBeCreated })
	var names []string
	for _, t := range pending {
		names = append(names, t.name)
	}
	p.Warnings = append(p.Warnings, mirroredWarnings(rules.Protection, names)...)
	var found problems
	for rules.HasRules() && len(pending) > 0 {
		n, partitions := 1, len(pending[0].there.Partitions)
		for ; n < min(len(pending), validatedTopics) && partitions+len(pending[n].there.Partitions) <= validatedPartitions; n++ {
			partitions += len(pending[n].there.Partitions)
		}
		refused, err := c.validateMirrored(ctx, pending[:n])
		if err != nil {
			p.warnf("the topics were not compared with the topic policies: %v", err)
			break
		}
		for _, name := range slices.Sorted(maps.Keys(refused)) {
			found.add(fmt.Sprintf("topic %s will not be copied", name), refused[name])
		}
		pending = pending[n:]
	}
	p.Warnings = append(p.Warnings, found.list()...)
}

// validateMirrored returns the violations of some topics, if they were created as a mirror creates them.
func (c *Client) validateMirrored(ctx context.Context, topics []*topicPair) (map[string]error, error) {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMs(c.cfg.Timeout), ValidateOnly: true}
	for _, t := range topics {
		if t.configsErr != nil {
			return nil, t.configsErr
		}
		topic := kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: int32(len(t.there.Partitions)), ReplicationFactor: int16(t.replication.Replicas)}
		for _, key := range slices.Sorted(maps.Keys(t.configs)) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.configs[key])})
		}
		req.Topics = append(req.Topics, topic)
	}
	return call(ctx, c, func(ctx context.Context) (map[string]error, error) {
		resp, err := req.RequestWith(ctx, c.kgo)
		if err != nil {
			return nil, err
		}
		refused := make(map[string]error)
		for _, t := range resp.Topics {
			switch code := protocol.Error(t.ErrorCode); code {
			case protocol.ErrPolicyViolation:
				refused[t.Topic] = refusal(code, t.ErrorMessage)
			case protocol.ErrTopicAuthorizationFailed:
				return nil, about("topic", t.Topic, refusal(code, t.ErrorMessage))
			}
		}
		return refused, nil
	})
}
