package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/policy"
)

// Explain adds to an error which keys were probably meant by those that the resource cannot take.
// It returns nil for nil. Only the cluster decides about a key, because it may be newer than this client.
func (changes ConfigChanges) Explain(r ConfigResource, err error) error {
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if err == nil || !strings.Contains(err.Error(), name) {
			continue
		}
		if advice := adviseOnKey(r, name, text(changes[name])); advice != "" {
			err = fmt.Errorf("%w; %s", err, advice)
		}
	}
	return err
}

// settableKeys returns the keys that can be set on a resource at run time.
func settableKeys(r ConfigResource) (names []string) {
	var keys []*config.Key
	switch r.Type {
	case kmsg.ConfigResourceTypeTopic:
		keys = config.TopicKeys()
	case kmsg.ConfigResourceTypeGroupConfig:
		keys = config.GroupKeys()
	case kmsg.ConfigResourceTypeBroker:
		names = append(policy.Keys(), leaderRate, followerRate)
		for _, key := range config.BrokerKeys() {
			if config.DynamicMode(key.Name) != config.ReadOnly {
				names = append(names, key.Name)
			}
		}
	}
	for _, key := range keys {
		names = append(names, key.Name)
	}
	return names
}

func adviseOnKey(r ConfigResource, name, value string) string {
	settable := settableKeys(r)
	if slices.Contains(settable, name) {
		return ""
	}
	meant := relatedKey(name, settable)
	_, static := config.BrokerKey(name)
	if static && r.Type == kmsg.ConfigResourceTypeBroker {
		if meant == "" {
			return name + " can be set only in server.properties, and takes a restart"
		}
		return fmt.Sprintf("%s can be set only in server.properties, so use %s", name, asAssignment(meant, name, value))
	}
	if meant == "" && static {
		return name + " is a config of brokers"
	} else if meant == "" {
		meant = grammar.NearestKey(name, slices.Values(settable))
	}
	if meant == "" {
		return ""
	}
	return "did you mean " + asAssignment(meant, name, value) + "?"
}

// relatedKey finds the key that has the same meaning as name: a topic's for a broker's, the
// reverse, or the same key in another unit of time.
func relatedKey(name string, settable []string) string {
	stem := func(key string) string {
		stem, _ := grammar.CutTimeUnit(strings.TrimPrefix(strings.TrimPrefix(key, "log."), "group."))
		return stem
	}
	stems := []string{stem(name)}
	for _, key := range config.TopicKeys() {
		family := []string{stem(key.Name)}
		for _, synonym := range key.Synonyms {
			family = append(family, stem(synonym.Name))
		}
		if slices.Contains(family, stems[0]) {
			stems = append(stems, family...)
		}
	}
	if i := slices.IndexFunc(settable, func(key string) bool { return slices.Contains(stems, stem(key)) }); i >= 0 {
		return settable[i]
	}
	return ""
}

// asAssignment returns key, with the value if that was given in another unit of time.
func asAssignment(key, given, value string) string {
	if ms, ok := grammar.SynonymInMs(key, given, value); ok && ms > 0 {
		return key + "=" + grammar.FormatMs(ms)
	}
	return key
}
