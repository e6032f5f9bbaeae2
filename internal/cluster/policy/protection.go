package policy

import (
	"fmt"
	"math"
	"regexp"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy/limits"
	"github.com/klamm/klamm/protocol"
)

// Protection says which topics are protected. The zero value protects none.
type Protection struct {
	protected         *regexp.Regexp
	invalidProtection error
}

// NewProtection compiles only config.PolicyProtectedKey. If that is invalid, it protects all topics.
func NewProtection(s Settings) Protection {
	protected, err := s.pattern(config.PolicyProtectedKey)
	return Protection{protected, err}
}

// safest holds the values that keep the most records. A protected topic must not move away from them.
var safest = []limits.Limit{
	unlimited("retention.ms"),
	unlimited("retention.bytes"),
	unlimited("min.compaction.lag.ms"),
	unlimited("delete.retention.ms"),
	{Key: "cleanup.policy", Words: []string{emptyList}},
	{Key: uncleanKey, Words: []string{"false"}},
	{Key: "remote.storage.enable", Words: []string{"true"}}, // disabling it deletes the remote segments
}

func unlimited(key string) limits.Limit {
	return limits.Limit{Key: key, Min: math.Inf(1), Max: math.Inf(1)}
}

func (p Protection) isSet() bool { return p.protected != nil || p.invalidProtection != nil }

// Protects reports whether a topic is protected.
func (p Protection) Protects(topic string) bool {
	return p.invalidProtection != nil || (p.protected != nil && p.protected.MatchString(topic))
}

func (p Protection) refusal(topic, format string, args ...any) error {
	if p.invalidProtection != nil {
		return p.invalidProtection
	}
	return protocol.Errorf(protocol.ErrPolicyViolation, "Topic '%s' is protected, so %s. Remove it from %s first.", topic, fmt.Sprintf(format, args...), config.PolicyProtectedKey)
}

func (p Protection) check(topic, consequence string) error {
	if !p.Protects(topic) {
		return nil
	}
	return p.refusal(topic, "%s", consequence)
}

// CheckDeletion judges DeleteTopics.
func (p Protection) CheckDeletion(topic string) error { return p.check(topic, "it cannot be deleted") }

// CheckRecordDeletion judges DeleteRecords.
func (p Protection) CheckRecordDeletion(topic string) error {
	return p.check(topic, "its records cannot be deleted")
}

// CheckUncleanElection judges an unclean election that names no replica.
func (p Protection) CheckUncleanElection(topic string) error {
	return p.check(topic, "only klamm partition recover can elect an unclean leader")
}
