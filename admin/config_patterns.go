package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
)

// This file says what the regular expressions in configs and mirrors match, because the commands take
// globs, and the two are easily confused.

// topicPatterns returns the patterns that the changes set, by key.
func (changes ConfigChanges) topicPatterns(r ConfigResource) map[string]string {
	patterns := make(map[string]string)
	for key, value := range changes {
		pattern := strings.TrimSpace(text(value))
		if r.Type == kmsg.ConfigResourceTypeBroker && config.IsTopicPattern(key) && pattern != "" {
			patterns[key] = pattern
		}
	}
	return patterns
}

// PatternMatches describes, for each pattern that the changes set, which topics it matches among those
// that the principal may describe.
func (c *Client) PatternMatches(ctx context.Context, r ConfigResource, changes ConfigChanges) (lines []string) {
	patterns, list := changes.topicPatterns(r), c.topicLister(ctx)
	for _, key := range slices.Sorted(maps.Keys(patterns)) {
		whole, invalid := grammar.WholeName(patterns[key])
		topics, unlisted := list()
		if err := cmp.Or(invalid, unlisted); err != nil {
			lines = append(lines, fmt.Sprintf("%s was not compared with the topics: %v", key, err))
			continue
		}
		matched := slices.DeleteFunc(sortedTopicNames(topics), func(name string) bool { return !whole.MatchString(name) })
		line := fmt.Sprintf("%s matches %d of %d topic(s)", key, len(matched), len(topics))
		if len(matched) > 0 {
			line += ": " + grammar.Some(matched)
		}
		lines = append(lines, line)
	}
	return lines
}

func (c *Client) patternWarnings(ctx context.Context, r ConfigResource, changes ConfigChanges) (warnings []string) {
	patterns, list := changes.topicPatterns(r), c.topicLister(ctx)
	for _, key := range slices.Sorted(maps.Keys(patterns)) {
		warnings = append(warnings, globWarnings(key, patterns[key], func() []string {
			topics, _ := list() // the warning holds without them
			return sortedTopicNames(topics)
		})...)
	}
	return warnings
}

// addGlobWarnings checks the two patterns of a mirror.
func (p *MirrorPlan) addGlobWarnings(compared *comparison) {
	ofTopics := globWarnings("--topics", p.TopicPattern, func() []string {
		return slices.DeleteFunc(sortedTopicNames(compared.there.Topics), compared.definition.Excludes)
	})
	ofGroups := globWarnings("--groups", p.GroupPattern, func() []string { return compared.sourceGroups.Unselected })
	p.Warnings = append(append(p.Warnings, ofTopics...), ofGroups...)
}

// globWarnings returns one warning if a pattern looks like a mistaken glob. Only then does it list the names.
func globWarnings(setting, pattern string, listNames func() []string) []string {
	warning := grammar.GlobWarning(pattern)
	if warning == "" {
		return nil
	}
	if missed := grammar.MissedByRegexp(pattern, slices.Values(listNames())); len(missed) > 0 {
		warning += ", which would add " + grammar.Some(missed)
	}
	return []string{setting + ": " + warning}
}

func sortedTopicNames(topics []topicMetadata) (names []string) {
	for _, t := range topics {
		names = append(names, text(t.Topic))
	}
	slices.Sort(names)
	return names
}
