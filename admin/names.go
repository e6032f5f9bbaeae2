package admin

import (
	"context"
	"errors"
	"slices"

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

// ResolveGroup reads billing or groups/billing. A group whose ID is the whole text wins.
func (c *Client) ResolveGroup(ctx context.Context, text string) (string, error) {
	id := grammar.Name(text, "group")
	if id == text {
		return id, nil
	}
	groups, err := c.Groups(ctx)
	if slices.ContainsFunc(groups, func(g GroupSummary) bool { return g.ID == text }) {
		return text, nil
	}
	return id, err
}
