package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// hiddenFromPatterns also covers the topics that Kafka's plugins keep their state in, such as
// __remote_log_metadata, which brokers do not mark as internal.
func hiddenFromPatterns(t topicMetadata) bool {
	return t.IsInternal || strings.HasPrefix(text(t.Topic), "__")
}

// matchingTopics returns those of all topics that a glob matches. It is an error if there are none.
func matchingTopics(all []topicMetadata, pattern string) (matched []topicMetadata, _ error) {
	matches, hidden := grammar.Glob("topic", pattern), false
	for _, t := range all {
		switch {
		case !matches(text(t.Topic)):
		case hiddenFromPatterns(t):
			hidden = true
		default:
			matched = append(matched, t)
		}
	}
	if len(matched) > 0 {
		return matched, nil
	}
	reason := "no topic matches" + globAdvice(pattern)
	if hidden {
		reason = "a pattern never matches internal topics, so give their whole names"
	}
	return nil, about("pattern", pattern, refusal(protocol.ErrUnknownTopicOrPartition, &reason))
}

// globAdvice is for a pattern that looks like a regular expression, which Kafka's tools take.
func globAdvice(pattern string) string {
	if strings.Contains(pattern, ".*") || strings.ContainsAny(pattern, `^$|[(\+{`) {
		return "; a pattern is not a regular expression, and has only * for any text and ? for one character"
	}
	return ""
}

// topicLister returns a function that fetches the metadata of all topics at most once.
func (c *Client) topicLister(ctx context.Context) func() ([]topicMetadata, error) {
	return sync.OnceValues(func() ([]topicMetadata, error) {
		return call(ctx, c, func(ctx context.Context) ([]topicMetadata, error) {
			resp, err := c.metadata(ctx)
			if err != nil {
				return nil, err
			}
			return resp.Topics, nil
		})
	})
}

// GroupMatches are the groups that some IDs and patterns name.
type GroupMatches struct {
	// IDs has each group once. One that was named by its ID need not exist.
	IDs []string
	// Patterns are the texts that were read as patterns.
	Patterns []string
	// Unmatched has an error for each pattern that matches no group.
	Unmatched []error
}

// MatchGroups is ResolveGroups with globs, in which * stands for any text and ? for one character.
// An ID may contain these too, so a text is a pattern only if no group has it as its ID, or with
// alwaysGlob. A pattern is refused while some groups cannot be listed.
func (c *Client) MatchGroups(ctx context.Context, texts []string, alwaysGlob bool) (*GroupMatches, error) {
	ids, err := c.ResolveGroups(ctx, texts...)
	if err != nil {
		return nil, err
	}
	list := sync.OnceValues(func() ([]GroupSummary, error) { return c.Groups(ctx) })
	found := new(GroupMatches)
	for i, id := range ids {
		if !grammar.IsGlob(id) {
			found.IDs = append(found.IDs, id)
			continue
		}
		groups, err := list()
		if !alwaysGlob && slices.ContainsFunc(groups, func(g GroupSummary) bool { return g.ID == id }) {
			found.IDs = append(found.IDs, id)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%q cannot be matched, because the list of groups is incomplete: %w", texts[i], err)
		}
		found.addMatches(groups, texts[i])
	}
	found.IDs = distinct(found.IDs, func(id string) string { return id })
	return found, nil
}

func (m *GroupMatches) addMatches(groups []GroupSummary, pattern string) {
	matches, before := grammar.Glob("group", pattern), len(m.IDs)
	for _, g := range groups {
		if matches(g.ID) {
			m.IDs = append(m.IDs, g.ID)
		}
	}
	m.Patterns = append(m.Patterns, pattern)
	if len(m.IDs) == before {
		m.Unmatched = append(m.Unmatched, about("pattern", pattern, refusal(protocol.ErrGroupIDNotFound, new("no group matches"+globAdvice(pattern)))))
	}
}

// distinct keeps the first element of each key, in their order.
func distinct[T any, K comparable](list []T, key func(T) K) []T {
	seen := make(map[K]bool)
	return slices.DeleteFunc(list, func(element T) bool {
		repeated := seen[key(element)]
		seen[key(element)] = true
		return repeated
	})
}
