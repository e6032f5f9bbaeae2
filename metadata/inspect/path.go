package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
)

// sections maps the first name of a path to the kind of the objects below it.
var sections = map[string]string{
	"topics": KindTopic, "brokers": KindBroker, "controllers": KindController, "configs": KindConfig, "acls": KindACL,
	"users": KindUser, "scram": KindUser, "features": KindFeature, "quotas": KindQuota, "tokens": KindToken, "voters": KindVoters,
}

// IsPath reports whether text starts like a path of Show or ParsePath, or with a kind and a
// separator, as topic:orders does.
func IsPath(text string) bool {
	section, _, _ := strings.Cut(text, "/")
	_, name, isKind := cutKind(text)
	return sections[section] != "" || section == "image" || section == "producerIds" || (isKind && name != "")
}

// cutKind splits topic:orders, Topic/orders or "topic orders". ok reports whether the kind is known.
func cutKind(text string) (kind, name string, ok bool) {
	if word, rest, spaced := strings.Cut(text, " "); spaced && !strings.ContainsAny(word, "/:") {
		text = word + ":" + rest
	}
	kind, name, _ = grammar.CutKind(text)
	if kind = strings.ToLower(kind); kind == KindPartition || kind == "group" {
		return kind, name, true
	}
	kind = sections[kind+"s"]
	return kind, name, kind != ""
}

// ParseObjects returns the possible meanings of an object's name in any form that a command
// prints, in the order in which to try them. It takes what ParsePath and ParseTopicOrPartition take,
// and a kind with a name: User:alice, broker/1 or "topic orders". A group stands for its configs.
func ParseObjects(text string) (meanings []Object, err error) {
	add := func(o Object, failed error) {
		if failed == nil && !slices.Contains(meanings, o) {
			meanings = append(meanings, o)
		} else if err == nil {
			err = failed
		}
	}
	kind, name, isKind := cutKind(text)
	if section, _, isPath := strings.Cut(strings.TrimPrefix(text, "/"), "/"); sections[section] != "" || (isPath && !isKind) {
		add(ParsePath(text))
	}
	switch {
	case kind == "group" && name != "":
		add(ParseObject(KindConfig, "groups/"+name))
	case kind == KindUser && name != "":
		add(ParseObject(kind, name))
		add(ParseObject(kind, grammar.Name(name, kind)))
	case isKind && (kind != KindTopic || !strings.ContainsAny(name, "/:")):
		add(ParseObject(kind, name))
	}
	// A kind alone, as in "history topic", is an incomplete command rather than a topic's name.
	if !isKind || name != "" {
		topics, failed := ParseTopicOrPartition(text)
		for _, o := range topics {
			add(o, nil)
		}
		if err == nil {
			err = failed
		}
	}
	if len(meanings) > 0 {
		return meanings, nil
	}
	return nil, err
}

// ParsePath reads the name of an object as Show takes it: topics/orders,
// topics/orders/partitions/0, brokers/1, configs/topics/orders, acls and so on. It also takes
// topics/orders/0, topics/orders/configs, brokers/1/configs, users/NAME and voters.
func ParsePath(path string) (Object, error) {
	section, name, _ := strings.Cut(strings.Trim(path, "/"), "/")
	kind := sections[section]
	switch section {
	case "topics":
		if topic, index, ok := strings.Cut(name, "/"); index == "configs" {
			kind, name = KindConfig, "topics/"+topic
		} else if ok {
			if index = strings.TrimPrefix(index, "partitions/"); !isNumber(index) {
				return Object{}, fmt.Errorf("%q is neither a topic nor a partition; "+
					"expected topics/orders, topics/orders/partitions/0 or topics/orders/configs", path)
			}
			kind, name = KindPartition, topic+"/"+index
		}
	case "brokers":
		if id, ok := strings.CutSuffix(name, "/configs"); ok {
			kind, name = KindConfig, "brokers/"+id
		}
	case "scram":
		_, name, _ = strings.Cut(name, "/")
	case "configs":
		if strings.Count(name, "/") > 1 {
			return Object{}, fmt.Errorf("%q is not a config resource; expected a path such as configs/topics/orders, without a key", path)
		}
	}
	if kind == "" {
		return Object{}, fmt.Errorf("%q is not an object; expected a path such as topics/orders, topics/orders/partitions/0, brokers/1, "+
			"configs/topics/orders, acls or users/alice", path)
	}
	return ParseObject(kind, strings.ReplaceAll(name, "%2F", "/"))
}

// ParseTopicOrPartition returns the possible meanings of orders, orders/0, orders-0, orders:0,
// topic:orders, topics/orders or topics/orders/partitions/0, in the order in which to try them.
func ParseTopicOrPartition(name string) (meanings []Object, _ error) {
	topics, _ := grammar.Topics(strings.TrimSuffix(name, "/")) // the error below fits better
	// Partitions come first, because these commands print orders-0 for one.
	for _, t := range topics {
		if len(t.Partitions) == 1 {
			if o, err := ParseObject(KindPartition, fmt.Sprint(t.Name, "/", t.Partitions[0])); err == nil {
				meanings = append(meanings, o)
			}
		}
	}
	for _, t := range topics {
		if o, err := ParseObject(KindTopic, t.Name); err == nil && len(t.Partitions) == 0 {
			meanings = append(meanings, o)
		}
	}
	if len(meanings) == 0 {
		return nil, fmt.Errorf("%q is not a topic or a partition such as orders, orders/0 or topics/orders/partitions/0", name)
	}
	return meanings, nil
}
