package balancerstate

import (
	"regexp"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/metadata"
)

// Feature is finalized by the first use of the balancer or of a topic policy.
const Feature = "klamm.cluster.version"

// Mode says which moves the balancer may start.
type Mode string

// The modes.
const (
	Off        Mode = "off"
	RepairOnly Mode = "repair"
	Full       Mode = "full"
)

// Reason is why a replica moves.
type Reason string

// The reasons.
const (
	Repair   Reason = "repair"   // its broker or log directory stays down
	Relief   Reason = "relief"   // its log directory is short of space
	Racks    Reason = "racks"    // the partition can span more racks
	Evenness Reason = "evenness" // the brokers' replicas or bytes differ
)

// Reasons returns all reasons, the most urgent first.
func Reasons() []Reason { return []Reason{Repair, Relief, Racks, Evenness} }

// Allows reports whether the mode starts moves for a reason.
func (m Mode) Allows(r Reason) bool {
	switch r {
	case Repair, Relief:
		return m == RepairOnly || m == Full
	case Racks, Evenness:
		return m == Full
	}
	return false
}

// Settings are the balancer's configs.
type Settings struct {
	Mode           Mode
	ReplaceAfter   time.Duration
	BytesPerSecond int64
	// Exclude matches the topics whose placement the operator manages, or is nil.
	Exclude *regexp.Regexp
	// PausedUntilMs is a time since the epoch, or 0.
	PausedUntilMs int64
	// Interval is the time between two checks. The planner's other waits are multiples of it.
	Interval time.Duration
}

// SettingsOf returns the settings in an image.
func SettingsOf(img *metadata.Image) Settings {
	s := Settings{
		Mode:           ModeOf(img),
		ReplaceAfter:   saturate.Millis(setting(img, config.BalancerReplaceAfterKey).Int),
		BytesPerSecond: setting(img, config.BalancerRateKey).Int,
		PausedUntilMs:  setting(img, config.BalancerPausedUntilKey).Int,
		Interval:       saturate.Millis(setting(img, config.BalancerIntervalKey).Int),
	}
	if pattern := setting(img, config.BalancerExcludeKey).Text; pattern != "" {
		s.Exclude, _ = grammar.WholeName(pattern) // setting has compiled it
	}
	return s
}

// ModeOf returns the mode in an image.
func ModeOf(img *metadata.Image) Mode { return Mode(setting(img, config.BalancerModeKey).Text) }

// setting returns a key's value for all brokers, or its default.
func setting(img *metadata.Image, name string) config.Value {
	key, _ := config.DynamicKey(name)
	text, isSet := config.Layers{BrokerDefault: img.ConfigsOf(metadata.Resource{Type: metadata.ResourceBroker})}.BrokerValue(name)
	if !isSet {
		text = key.Default
	}
	value, _ := key.Parse(text) // Layers skips an invalid value
	return value
}

// Excludes reports whether the operator manages a topic's placement.
func (s Settings) Excludes(topic string) bool {
	return s.Exclude != nil && s.Exclude.MatchString(topic)
}
