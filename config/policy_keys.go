package config

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/cluster/policy/limits"
)

// The keys of the topic policies.
const (
	PolicyPrefix           = "klamm.policy."
	PolicyMinReplicasKey   = "klamm.policy.min.replication.factor"
	PolicyMaxPartitionsKey = "klamm.policy.max.partitions"
	PolicyNamesKey         = "klamm.policy.topic.names"
	PolicyLimitsKey        = "klamm.policy.config.limits"
	PolicyExemptKey        = "klamm.policy.exempt.topics"
	PolicyProtectedKey     = "klamm.policy.protected.topics"
)

// policyKeys are cluster-wide dynamic configs that may also be in a controller's file, so that they
// apply from the first moment of a migration.
var policyKeys = []Key{
	{Name: PolicyMinReplicasKey, Type: Short, Default: "0", Valid: atLeast(0), Support: honoured, Doc: "The fewest replicas that a request may give a partition. 0 sets no limit."},
	{Name: PolicyMaxPartitionsKey, Type: Int, Default: "0", Valid: atLeast(0), Support: honoured, Doc: "The most partitions that a request may give a topic. 0 sets no limit."},
	{Name: PolicyNamesKey, Type: String, Valid: topicPattern{}, Support: honoured, Doc: "A pattern that the whole name of a new topic must match."},
	{Name: PolicyLimitsKey, Type: String, Valid: configLimits{}, Support: honoured, Doc: "Ranges or values for the effective configs of topics, such as retention.ms=1h..30d,min.insync.replicas=2..,cleanup.policy=delete."},
	{Name: PolicyExemptKey, Type: String, Valid: topicPattern{}, Support: honoured, Doc: "Topics whose whole names match need not follow the rules for replicas, partitions, names and configs."},
}

// configLimits is the value of klamm.policy.config.limits.
type configLimits struct{}

func (configLimits) check(name string, v Value) error {
	all, err := limits.Parse(v.Text)
	if err != nil {
		return invalid(name, v.Text, err.Error())
	}
	for _, l := range all {
		if why := whyUnsuited(l); why != "" {
			return invalid(name, v.Text, why)
		}
	}
	return nil
}

func (configLimits) String() string { return "with " + limits.Syntax + " for each topic config" }

// whyUnsuited says why a limit does not fit its topic config, or returns "".
func whyUnsuited(l limits.Limit) string {
	key, known := TopicKey(l.Key)
	if !known || key.Internal {
		return l.Key + " is not a topic config"
	}
	switch isNumber := slices.Contains([]Type{Int, Short, Long, Double}, key.Type); {
	case strings.HasSuffix(l.Key, ".throttled.replicas"):
		return l.Key + " cannot be limited, because reassignments set it"
	case isNumber && l.Words != nil:
		return l.Key + " takes a number, or a range such as 1..5"
	case !isNumber && l.Words == nil:
		return l.Key + " is not a number; separate its allowed values with |"
	}
	for _, word := range l.Words {
		if _, err := key.Parse(word); err != nil {
			return err.Error()
		}
	}
	return ""
}
