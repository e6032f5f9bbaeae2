package policy

import (
	"cmp"
	"regexp"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/policy/limits"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Keys returns all keys.
func Keys() []string {
	return []string{config.PolicyMinReplicasKey, config.PolicyMaxPartitionsKey, config.PolicyNamesKey, config.PolicyLimitsKey, config.PolicyExemptKey, config.PolicyProtectedKey}
}

// Settings holds the values of the keys that are set.
type Settings map[string]string

// SettingsOf returns the cluster-wide dynamic values, or else those of a controller's file. A
// protection is only dynamic, because the brokers must know it too.
func SettingsOf(img *metadata.Image, static config.Lookup) Settings {
	s := make(Settings)
	for _, key := range Keys() {
		value, isSet := img.Config(metadata.Resource{Type: metadata.ResourceBroker}, key)
		if !isSet && static != nil && key != config.PolicyProtectedKey {
			value, isSet = static(key)
		}
		if isSet {
			s[key] = value
		}
	}
	return s
}

// value returns the zero value for a key that is not set.
func (s Settings) value(name string) (config.Value, error) {
	text, isSet := s[name]
	if !isSet {
		return config.Value{}, nil
	}
	key, _ := config.DynamicKey(name)
	value, err := key.Parse(text)
	if err != nil {
		return value, protocol.Errorf(protocol.ErrPolicyViolation, "%s has an invalid value. Correct it with klamm config set brokers.", name)
	}
	return value, nil
}

// pattern returns nil for a key that is not set or is empty.
func (s Settings) pattern(name string) (*regexp.Regexp, error) {
	value, err := s.value(name)
	if value.Text == "" {
		return nil, err
	}
	return grammar.WholeName(value.Text)
}

// New compiles the settings. Kafka and earlier releases store any text for these keys. An invalid
// one must not lift a rule, so the checks then refuse what it might have forbidden.
func New(s Settings) *Policy {
	minReplicas, errReplicas := s.value(config.PolicyMinReplicasKey)
	maxPartitions, errPartitions := s.value(config.PolicyMaxPartitionsKey)
	text, errLimits := s.value(config.PolicyLimitsKey)
	names, errNames := s.pattern(config.PolicyNamesKey)
	exempt, errExempt := s.pattern(config.PolicyExemptKey)
	p := &Policy{
		minReplicas: int(minReplicas.Int), maxPartitions: int(maxPartitions.Int), names: names, exempt: exempt,
		invalidRules: cmp.Or(errReplicas, errPartitions, errLimits, errNames, errExempt), Protection: NewProtection(s),
	}
	p.limits, _ = limits.Parse(text.Text) // value has parsed it
	return p
}
