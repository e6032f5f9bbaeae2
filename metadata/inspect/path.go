package inspect

import (
	"fmt"
	"strings"
)

// sections maps the first name of a path to the kind of the objects below it.
var sections = map[string]string{
	"topics": "topic", "brokers": "broker", "controllers": "controller", "configs": "config", "acls": "acl",
	"users": "user", "scram": "user", "features": "feature", "quotas": "quota", "tokens": "token", "voters": "voters",
}

// IsPath reports whether text starts like a path of Show or ParsePath.
func IsPath(text string) bool {
	section, _, _ := strings.Cut(text, "/")
	return sections[section] != "" || section == "image" || section == "producerIds"
}

// ParsePath reads the name of an object as Show takes it: topics/orders,
// topics/orders/partitions/0, brokers/1, configs/topics/orders, acls and so on. It also takes
// topics/orders/0, users/NAME and voters.
func ParsePath(path string) (Object, error) {
	section, name, _ := strings.Cut(strings.Trim(path, "/"), "/")
	kind := sections[section]
	switch section {
	case "topics":
		if topic, index, ok := strings.Cut(name, "/"); ok {
			if index = strings.TrimPrefix(index, "partitions/"); !isNumber(index) {
				return Object{}, fmt.Errorf("%q is neither a topic nor a partition; expected topics/orders or topics/orders/partitions/0", path)
			}
			kind, name = "partition", topic+"/"+index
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

// ParseTopicOrPartition returns the possible meanings of orders, orders/0, orders-0,
// topics/orders or topics/orders/partitions/0, in the order in which to try them.
func ParseTopicOrPartition(name string) (meanings []Object, _ error) {
	add := func(o Object, err error) {
		if err == nil && o.tp.Topic != "" && !strings.Contains(o.tp.Topic, "/") {
			meanings = append(meanings, o)
		}
	}
	add(ParseObject("partition", name))
	add(ParsePath(name))
	add(ParseObject("topic", name))
	if len(meanings) == 0 {
		return nil, fmt.Errorf("%q is not a topic or a partition such as orders, orders/0 or topics/orders/partitions/0", name)
	}
	return meanings, nil
}
