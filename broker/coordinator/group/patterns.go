package group

import (
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/base/clientregexp"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// CheckPattern returns INVALID_REGULAR_EXPRESSION unless a member may subscribe to the pattern.
func CheckPattern(pattern string) error {
	if err := clientregexp.Check(pattern); err != nil {
		return protocol.Errorf(protocol.ErrInvalidRegularExpression, "SubscribedTopicRegex is not a valid RE2 expression: %.200v.", err)
	}
	return nil
}

// matchState says when a group's patterns were last matched against the topics.
type matchState struct {
	running bool
	at      time.Time
	// topicEvents is Machine.topicEvents at that time.
	topicEvents int
}

// minMatchInterval keeps a series of topic changes from causing a rebalance each.
const minMatchInterval = time.Second

// matched is the result of matching patterns.
type matched struct {
	group   *modernGroup
	offset  int64 // of the image
	matches map[string][]string
}

// maybeMatchPatterns starts a task that matches the group's patterns, if a pattern is new, the topics or
// the ACLs have changed, or the refresh is due. As in Kafka, the permissions of one member count for all.
func (t *turn) maybeMatchPatterns(g *modernGroup, mayDescribe func(string) bool) {
	if len(g.patterns) == 0 || g.matching.running {
		return
	}
	age := t.now.Sub(g.matching.at)
	due := age >= t.settingsOf(g).Consumer.RegexRefresh || (age >= minMatchInterval && g.matching.topicEvents != t.topicEvents)
	due = due || (g.awaitsMatches() && (age >= minMatchInterval || !g.atMemoryLimit))
	if !due {
		return
	}
	g.matching = matchState{running: true, at: t.now, topicEvents: t.topicEvents}
	img, patterns := t.cfg.Broker.Image(), slices.Collect(maps.Keys(g.patterns))
	t.out.Tasks = append(t.out.Tasks, func() any {
		result := matched{g, img.Offset(), make(map[string][]string)}
		for _, pattern := range patterns {
			matches := matcher(pattern)
			var names []string
			for topic := range img.Topics() {
				if matches(topic.Name) && (mayDescribe == nil || mayDescribe(topic.Name)) {
					names = append(names, topic.Name)
				}
			}
			result.matches[pattern] = sortedNames(names)
		}
		return result
	})
}

// matcher returns a test of whole names. A pattern that only Kafka could compile matches none.
func matcher(pattern string) func(string) bool {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return func(string) bool { return false }
	}
	re.Longest()
	return func(name string) bool { return len(re.FindString(name)) == len(name) }
}

// storeMatches writes the matches that have changed, with a new group epoch.
func (t *turn) storeMatches(e matched) {
	g := e.group
	g.matching.running = false
	if t.modern[g.name] != g {
		return
	}
	growth, changed := 0, false
	for _, pattern := range slices.Sorted(maps.Keys(e.matches)) {
		topics := e.matches[pattern]
		if old, known := g.matches[pattern]; g.patterns[pattern] > 0 && (!known || !slices.Equal(old, topics)) {
			t.add(g.record(grouprecord.RegexKey, pattern, grouprecord.Encode(&grouprecord.Regex{Topics: topics, Version: e.offset, Timestamp: nowMs(t.now)})))
			growth, changed = growth+namesSize(topics)-namesSize(old), changed || len(old)+len(topics) > 0
		}
	}
	if g.atMemoryLimit = !t.mayGrow(g.name, growth); g.atMemoryLimit {
		t.fail(coordinator.NoToken, errMemoryLimit)
		g.matching.topicEvents = -1
		return
	}
	if changed {
		hash := t.metadataHash(t.cfg.Broker.Image(), g.subscribedTopics(nil, nil, e.matches))
		t.startEpoch(g, g.epochRecord(g.epoch+1, hash), explain.Event{Cause: explain.TopicsChanged, Detail: "other topics match a subscribed pattern"})
	}
	t.then(func(_ *turn, err error) {
		if err != nil {
			g.matching.topicEvents = -1 // try again
		}
	})
}
