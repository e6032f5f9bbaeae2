package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The configs of a replication throttle (KIP-73): a broker's rates, and a topic's lists of
// PARTITION:BROKER that they apply to.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// setThrottle throttles the moves on all running brokers, and replaces earlier rates. The other
// reassignments in progress stay in the lists of the topics that it changes.
func (c *Client) setThrottle(ctx context.Context, l *layout, moves []Move, rate int64) error {
	if _, permanent, err := c.throttledTopics(ctx, l); err != nil {
		return err
	} else if permanent != "" {
		return fmt.Errorf("topic %q throttles all of its replicas (*), and this throttle would replace its rate; pass --throttle 0 to keep the present throttles", permanent)
	}
	lists := make(map[string]map[string][]string) // by topic and config
	for _, m := range slices.Concat(moves, l.movingBeside(moves)) {
		added := m.Added()
		if len(added) == 0 {
			continue
		}
		if lists[m.Topic] == nil {
			lists[m.Topic] = make(map[string][]string)
		}
		for key, brokers := range map[string][]int32{leaderReplicas: m.From, followerReplicas: added} {
			for _, id := range brokers {
				lists[m.Topic][key] = append(lists[m.Topic][key], fmt.Sprintf("%d:%d", m.Partition, id))
			}
		}
	}
	changes := make(map[ConfigResource]ConfigChanges)
	for topic, list := range lists {
		changes[TopicResource(topic)] = ConfigChanges{leaderReplicas: new(strings.Join(list[leaderReplicas], ",")), followerReplicas: new(strings.Join(list[followerReplicas], ","))}
	}
	for _, b := range l.brokers {
		value := strconv.FormatInt(rate, 10)
		if !b.Fenced {
			changes[BrokerResource(b.ID)] = ConfigChanges{leaderRate: &value, followerRate: &value}
		}
	}
	return c.alterConfigs(ctx, changes, false)
}

// movingBeside returns the other reassignments in progress in the topics of the moves.
func (l *layout) movingBeside(moves []Move) (others []Move) {
	topics, own := make(map[string]bool), make(map[topicIndex]bool)
	for _, m := range moves {
		topics[m.Topic], own[m.key()] = true, true
	}
	for key, r := range l.moving {
		if topics[key.topic] && !own[key] {
			others = append(others, Move{Topic: key.topic, Partition: key.partition, From: r.From, To: r.To})
		}
	}
	return others
}

// throttledTopics returns the topics that list throttled replicas, and one that has *, which
// only an operator sets.
func (c *Client) throttledTopics(ctx context.Context, l *layout) (listing []ConfigResource, permanent string, _ error) {
	var topics []ConfigResource
	for _, p := range l.partitions {
		topics = append(topics, TopicResource(p.Topic))
	}
	configs, err := describeConfigs(ctx, &configReader{c: c}, slices.Compact(topics), leaderReplicas, followerReplicas)
	for r, entries := range configs {
		switch {
		case slices.ContainsFunc(entries, func(e ConfigEntry) bool { return text(e.Value) == "*" }):
			permanent = max(permanent, r.Name)
		case slices.ContainsFunc(entries, func(e ConfigEntry) bool { return text(e.Value) != "" }):
			listing = append(listing, r)
		}
	}
	return listing, permanent, err
}

// removeThrottle removes all throttles, as kafka-reassign-partitions --verify does, because
// an interrupted run leaves no record of its own. It keeps the rates if a topic has *.
func (c *Client) removeThrottle(ctx context.Context, l *layout) error {
	topics, permanent, err := c.throttledTopics(ctx, l)
	if err != nil {
		return err
	}
	changes := make(map[ConfigResource]ConfigChanges)
	for _, topic := range topics {
		changes[topic] = ConfigChanges{leaderReplicas: nil, followerReplicas: nil}
	}
	for _, b := range l.brokers {
		if !b.Fenced && permanent == "" {
			changes[BrokerResource(b.ID)] = ConfigChanges{leaderRate: nil, followerRate: nil}
		}
	}
	return c.alterConfigs(ctx, changes, false)
}
