// Package starttopics reads the list of topics that a broker creates at its start. The syntax is
// that of KAFKA_CREATE_TOPICS in the wurstmeister/kafka image, except that the counts are optional:
//
//	NAME[:PARTITIONS[:REPLICAS[:CLEANUP.POLICY]]],...
//
// The variable and the flag of klamm server both become a value of Key, which broker/role reads.
package starttopics

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// The sources of the list.
const (
	Key               = "klamm.create.topics"
	Variable          = "KAFKA_CREATE_TOPICS"
	SeparatorVariable = "KAFKA_CREATE_TOPICS_SEPARATOR"
)

// Syntax describes one topic of the list.
const Syntax = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]"

// maxPartitions is the controller's limit for one request.
const maxPartitions = 10_000

// Topic is one entry of the list. A count of 0 and an empty policy select the cluster's default.
type Topic struct {
	Name                 string
	Partitions, Replicas int
	Policy               string
}

// Parse reads a list. It skips blanks around entries, empty entries and exact repetitions.
func Parse(list string) ([]Topic, error) {
	var topics []Topic
	seen := make(map[string]Topic)
	for _, entry := range split(list) {
		topic, err := parseTopic(entry)
		if err != nil {
			return nil, fmt.Errorf("topic %q: %w", entry, err)
		}
		// Kafka refuses names that differ only in dots and underscores.
		name := strings.ReplaceAll(topic.Name, ".", "_")
		earlier, repeated := seen[name]
		if repeated && earlier != topic {
			return nil, fmt.Errorf("topic %q conflicts with %q; keep one of them", entry, earlier)
		}
		if !repeated {
			seen[name] = topic
			topics = append(topics, topic)
		}
	}
	return topics, nil
}

// split returns the entries. The comma in the policy compact,delete does not end one.
func split(list string) (entries []string) {
	for part := range strings.SplitSeq(list, ",") {
		part = strings.TrimSpace(part)
		last := len(entries) - 1
		if isPolicy(part) && last >= 0 && strings.Count(entries[last], ":") == 3 {
			entries[last] += "," + part
		} else if part != "" {
			entries = append(entries, part)
		}
	}
	return entries
}

func isPolicy(word string) bool { return word == "compact" || word == "delete" }

func parseTopic(entry string) (t Topic, err error) {
	var fields [4]string
	if given := strings.Split(entry, ":"); copy(fields[:], given) < len(given) {
		return t, errors.New("too many fields; separate topics with commas")
	}
	t.Name, t.Policy = fields[0], fields[3]
	if protocol.ValidateTopicName(t.Name) != nil {
		return t, fmt.Errorf("the name must have 1 to %d letters, digits, dots, underscores and hyphens", protocol.MaxTopicNameLength)
	}
	if protocol.IsInternalTopic(t.Name) || t.Name == protocol.MetadataTopic {
		return t, errors.New("the brokers create this internal topic themselves; remove it")
	}
	if t.Partitions, err = parseCount("partitions", fields[1], maxPartitions); err != nil {
		return t, err
	}
	if t.Replicas, err = parseCount("replicas", fields[2], math.MaxInt16); err != nil {
		return t, err
	}
	if t.Policy != "" && slices.ContainsFunc(strings.Split(t.Policy, ","), func(word string) bool { return !isPolicy(word) }) {
		return t, errors.New("the cleanup policy must be delete, compact or compact,delete")
	}
	return t, nil
}

func parseCount(what, text string, limit int) (int, error) {
	if text == "" {
		return 0, nil
	}
	count, err := strconv.Atoi(text)
	if err != nil || count < 1 || count > limit {
		return 0, fmt.Errorf("the number of %s must be from 1 to %d", what, limit)
	}
	return count, nil
}

// String returns the topic as an entry of a list.
func (t Topic) String() string {
	count := func(n int) string {
		if n == 0 {
			return ""
		}
		return strconv.Itoa(n)
	}
	text := strings.TrimRight(strings.Join([]string{t.Name, count(t.Partitions), count(t.Replicas), t.Policy}, ":"), ":")
	if isPolicy(text) {
		return text + ":" // or it would continue the policy of the entry before it
	}
	return text
}

// Join returns the list that Parse reads.
func Join(topics []Topic) string {
	entries := make([]string, len(topics))
	for i, t := range topics {
		entries[i] = t.String()
	}
	return strings.Join(entries, ",")
}

// FromEnvironment reads Variable in a list of NAME=VALUE. As in the image, each character of
// SeparatorVariable ends an entry.
func FromEnvironment(env []string) ([]Topic, error) {
	var list, separators string
	for _, pair := range env {
		switch name, value, _ := strings.Cut(pair, "="); name {
		case Variable:
			list = value
		case SeparatorVariable:
			separators = value
		}
	}
	if list == "" {
		return nil, nil
	}
	if separators == `$'\n'` { // the image's manual writes a line break like this
		separators = "\n"
	}
	for _, separator := range separators {
		if separator == ':' || protocol.ValidateTopicName("a"+string(separator)) == nil {
			return nil, fmt.Errorf("%s %q: %q can be part of a topic; use a character such as a semicolon", SeparatorVariable, separators, separator)
		}
		list = strings.ReplaceAll(list, string(separator), ",")
	}
	topics, err := Parse(list)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; expected %s", Variable, err, Syntax)
	}
	return topics, nil
}
