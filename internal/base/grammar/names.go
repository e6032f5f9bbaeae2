package grammar

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// CutKind splits the name of an object into its kind, in the singular, and the rest.
// topics/orders and topic:orders are the same object, and so is /topics/orders, which
// metadata diff prints.
func CutKind(text string) (kind, name string, hasName bool) {
	text = strings.TrimPrefix(text, "/")
	kind = text
	if i := strings.IndexAny(text, "/:"); i >= 0 {
		kind, name, hasName = text[:i], text[i+1:], true
	}
	return strings.TrimSuffix(kind, "s"), name, hasName
}

// Name removes a prefix of one of the kinds, in any case, from the name of an object: for the kind
// user, users/alice, User:alice and alice are all alice. A group or a user can have a name that
// begins with such a prefix, so callers try the text itself first.
func Name(text string, kinds ...string) string {
	if kind, name, _ := CutKind(text); name != "" && slices.Contains(kinds, strings.ToLower(kind)) {
		return name
	}
	return text
}

// NodeID reads 1, brokers/1 or controllers/1.
func NodeID(text string) (int32, error) {
	id, err := strconv.ParseInt(Name(text, "broker", "controller", "node"), 10, 32)
	if err != nil || id < 0 {
		return 0, fmt.Errorf("%q is not a valid node ID", text)
	}
	return int32(id), nil
}

// Topic is a topic, or some of its partitions.
type Topic struct {
	Name       string
	Partitions []int32 // nil for the whole topic
}

// Topics returns the meanings of a topic or its partitions, in the order in which to try them:
//
//	orders, topics/orders, topic:orders
//	orders/0,3, orders:0, orders-0, topics/orders/0, topics/orders/partitions/0
//
// A text has two meanings if it can also be the name of a topic, as orders-0 can. A kind
// decides that: topics/orders-0 is only the topic, and partitions/orders-0 only the partition.
func Topics(text string) (meanings []Topic, _ error) {
	add := func(name, numbers string, some bool) {
		t := Topic{Name: name}
		for number := range strings.SplitSeq(strings.TrimPrefix(numbers, "partitions/"), ",") {
			if index, err := strconv.ParseUint(number, 10, 31); err == nil {
				t.Partitions = append(t.Partitions, int32(index))
			} else if some {
				return
			}
		}
		if name != "" && !strings.ContainsAny(name, "/:,") {
			meanings = append(meanings, t)
		}
	}
	if strings.HasPrefix(text, "/topics/") { // as metadata diff prints it
		text = text[1:]
	}
	isTopic, isPartition := Name(text, "topic") != text, Name(text, "partition") != text
	for _, path := range slices.Compact([]string{text, Name(text, "topic", "partition")}) {
		if at := strings.IndexAny(path, "/:"); at >= 0 {
			add(path[:at], path[at+1:], true)
			continue
		}
		if !isPartition {
			add(path, "", false)
		}
		if at := strings.LastIndexByte(path, '-'); at >= 0 && !isTopic {
			add(path[:at], path[at+1:], true)
		}
	}
	if len(meanings) == 0 {
		return nil, fmt.Errorf("%q is neither a topic nor its partitions, such as orders, orders/0 or orders/0,3", text)
	}
	return meanings, nil
}

// Partition reads one partition, in any of the forms of Topics.
func Partition(text string) (topic string, index int32, _ error) {
	meanings, _ := Topics(text) // the error below fits better
	if i := slices.IndexFunc(meanings, func(t Topic) bool { return len(t.Partitions) == 1 }); i >= 0 {
		return meanings[i].Name, meanings[i].Partitions[0], nil
	}
	return "", 0, fmt.Errorf("%q is not a partition; expected TOPIC/PARTITION, such as orders/0", text)
}

// Selection maps topics to their sorted partitions, or to nil for all.
type Selection map[string][]int32

// Add adds partitions of a topic, or all for nil. It refuses a topic that is named in both ways.
func (s Selection) Add(topic string, partitions []int32) error {
	earlier, seen := s[topic]
	if seen && (earlier == nil) != (partitions == nil) {
		return fmt.Errorf("topic %q is named twice, and once with all partitions", topic)
	}
	s[topic] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(earlier, partitions))))
	return nil
}
