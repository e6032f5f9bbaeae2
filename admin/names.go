package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// ResolveTopic reads a topic or some of its partitions, such as orders, orders/0,3, orders-0 or
// topics/orders. The partitions are nil for the whole topic. If the text has two meanings, as
// orders-0 has, the first whose topic exists wins. Only then does it ask the cluster.
func (c *Client) ResolveTopic(ctx context.Context, text string) (topic string, partitions []int32, _ error) {
	meanings, err := grammar.Topics(text)
	if err != nil {
		return "", nil, err
	}
	if len(meanings) == 1 {
		return meanings[0].Name, meanings[0].Partitions, nil
	}
	for _, m := range meanings {
		_, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.topic(ctx, m.Name) })
		if err == nil {
			return m.Name, m.Partitions, nil
		}
		// A principal with rights on one topic is denied the other, whether it exists or not.
		if !errors.Is(err, protocol.ErrUnknownTopicOrPartition) && !isDenial(err) {
			return "", nil, err
		}
	}
	return meanings[0].Name, meanings[0].Partitions, nil // the caller's own request reports it
}

// ResolveTopics reads several texts like ResolveTopic, and maps each topic to its sorted partitions,
// or to nil for all. It is for changes, so it refuses orders-0 if both orders-0 and orders exist,
// or if orders exists and the principal may not describe orders-0.
func (c *Client) ResolveTopics(ctx context.Context, texts ...string) (map[string][]int32, error) {
	topics := make(grammar.Selection)
	for _, text := range texts {
		topic, partitions, err := c.ResolveTopic(ctx, text)
		if err == nil {
			err = c.checkUnambiguous(ctx, text)
		}
		if err != nil {
			return nil, err
		}
		if err := topics.Add(topic, partitions); err != nil {
			return nil, err
		}
	}
	return topics, nil
}

// checkUnambiguous refuses the name of an existing partition, unless no topic has that name.
func (c *Client) checkUnambiguous(ctx context.Context, text string) error {
	topic, index, err := grammar.Partition(text)
	if err != nil || strings.ContainsAny(text, "/:") {
		return nil
	}
	return c.run(ctx, func(ctx context.Context) error {
		if _, err := c.selectedTopic(ctx, topic, []int32{index}); err != nil {
			return ctx.Err()
		}
		switch _, err := c.topic(ctx, text); {
		case errors.Is(err, protocol.ErrUnknownTopicOrPartition):
			return nil
		case isDenial(err):
			return fmt.Errorf("%q may be a topic that the principal cannot describe; for the partition, write %s/%d", text, topic, index)
		case err != nil:
			return err
		}
		return fmt.Errorf("%q is both a topic and a partition of topic %q; write topics/%[1]s or %[2]s/%d", text, topic, index)
	})
}

// selects reports whether a result of ResolveTopics includes a partition. An empty one includes all.
func selects(topics map[string][]int32, key topicIndex) bool {
	partitions, ok := topics[key.topic]
	return len(topics) == 0 || (ok && (len(partitions) == 0 || slices.Contains(partitions, key.partition)))
}

// ResolveGroup reads billing or groups/billing. A group whose ID is the whole text wins.
func (c *Client) ResolveGroup(ctx context.Context, text string) (string, error) {
	ids, err := c.ResolveGroups(ctx, text)
	if err != nil {
		return "", err
	}
	return ids[0], nil
}

// ResolveGroups reads several texts like ResolveGroup. It lists the groups at most once.
func (c *Client) ResolveGroups(ctx context.Context, texts ...string) ([]string, error) {
	list := sync.OnceValues(func() ([]GroupSummary, error) { return c.Groups(ctx) })
	ids := slices.Clone(texts)
	for i, text := range texts {
		id := grammar.Name(text, "group")
		if id == text {
			continue
		}
		groups, err := list()
		if slices.ContainsFunc(groups, func(g GroupSummary) bool { return g.ID == text }) {
			continue
		}
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}
	return ids, nil
}

// ResolveTransactionalID reads payments or transactional-id:payments. A transactional ID that is
// the whole text wins.
func (c *Client) ResolveTransactionalID(ctx context.Context, text string) string {
	if id := grammar.Name(text, "transactional-id", "transactional_id"); id != text {
		if _, err := c.Transaction(ctx, text); errors.Is(err, protocol.ErrTransactionalIDNotFound) {
			return id
		}
	}
	return text // the caller's own request reports any other error
}
