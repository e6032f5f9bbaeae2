package config

import (
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
)

// Group is what one consumer, share or streams group is subject to: its group configs,
// or the broker's defaults for them, and the broker's limits.
type Group struct {
	Consumer ConsumerGroup
	Share    ShareGroup
	Streams  StreamsGroup
}

// Membership has the settings that the three protocols have in common.
type Membership struct {
	// SessionTimeout is how long a member may be silent (*.session.timeout.ms, 45 s).
	SessionTimeout time.Duration
	// HeartbeatInterval is also how long a member takes to learn of a rebalance
	// (*.heartbeat.interval.ms, 5 s).
	HeartbeatInterval time.Duration
	// AssignmentInterval is the shortest time between two assignments, so that members
	// which start together cause few of them (*.assignment.interval.ms, 1 s).
	AssignmentInterval time.Duration
	// MaxSize limits the members (group.*.max.size).
	MaxSize int
}

// ConsumerGroup has the settings of a consumer group (KIP-848).
type ConsumerGroup struct {
	Membership
	// Assignors are those that members may choose; the first is the default
	// (group.consumer.assignors).
	Assignors []string
	// Upgrade and Downgrade permit a group with members to convert from and to the classic
	// protocol (group.consumer.migration.policy).
	Upgrade, Downgrade bool
	// RegexRefresh is how often patterns are matched again, which applies changed ACLs
	// (group.consumer.regex.refresh.interval.ms, 10 min).
	RegexRefresh time.Duration
}

// ShareGroup has the settings of a share group (KIP-932).
type ShareGroup struct {
	Membership
	// InitializeRetry is how long the initialization of a share partition may take before it
	// is repeated (group.share.initialize.retry.interval.ms, 30 s).
	InitializeRetry time.Duration
	// LockDuration is how long a consumer holds a record (share.record.lock.duration.ms, 30 s).
	LockDuration time.Duration
	// DeliveryLimit is share.delivery.count.limit (5), and MaxLocks is
	// share.partition.max.record.locks (2,000).
	DeliveryLimit, MaxLocks int
	// OffsetReset is share.auto.offset.reset: latest, earliest or by_duration:DURATION.
	OffsetReset string
	// ReadCommitted is share.isolation.level, and Renew is share.renew.acknowledge.enable.
	ReadCommitted, Renew bool
	// DeadLetterTopic is errors.deadletterqueue.topic.name, empty for none. DeadLetterCopy is
	// errors.deadletterqueue.copy.record.enable.
	DeadLetterTopic string
	DeadLetterCopy  bool
}

// StreamsGroup has the settings of a streams group (KIP-1071).
type StreamsGroup struct {
	Membership
	// InitialDelay is how long an empty group waits for more members
	// (streams.initial.rebalance.delay.ms, 3 s).
	InitialDelay time.Duration
	// Standbys is streams.num.standby.replicas (0). They are spread over the values of the
	// client tags RackTags (streams.rack.aware.assignment.tags).
	Standbys int
	RackTags []string
	// TaskOffsetInterval (streams.task.offset.interval.ms, 1 min) and AcceptableRecoveryLag
	// (streams.acceptable.recovery.lag, 10,000 records) are passed on to the members.
	TaskOffsetInterval    time.Duration
	AcceptableRecoveryLag int64
}

// ResolveGroup returns a group's settings. Layers.Topic holds its group configs.
func ResolveGroup(l Layers) Group {
	policy := strings.ToLower(l.brokerText("group.consumer.migration.policy"))
	assignors := consumerAssignors(splitList(l.brokerText("group.consumer.assignors")))
	return Group{
		Consumer: ConsumerGroup{
			Membership: l.membership("consumer"), Assignors: assignors,
			Upgrade:      policy == "bidirectional" || policy == "upgrade",
			Downgrade:    policy == "bidirectional" || policy == "downgrade",
			RegexRefresh: saturate.Millis(l.brokerInt("group.consumer.regex.refresh.interval.ms")),
		},
		Share: ShareGroup{
			Membership:      l.membership("share"),
			InitializeRetry: saturate.Millis(l.brokerInt("group.share.initialize.retry.interval.ms")),
			LockDuration:    saturate.Millis(l.groupValue("share.record.lock.duration.ms").Int),
			DeliveryLimit:   int(l.groupValue("share.delivery.count.limit").Int),
			MaxLocks:        int(l.groupValue("share.partition.max.record.locks").Int),
			OffsetReset:     l.groupValue("share.auto.offset.reset").Text,
			ReadCommitted:   l.groupValue("share.isolation.level").Text == "read_committed",
			Renew:           l.groupValue("share.renew.acknowledge.enable").Bool,
			DeadLetterTopic: l.groupValue("errors.deadletterqueue.topic.name").Text,
			DeadLetterCopy:  l.groupValue("errors.deadletterqueue.copy.record.enable").Bool,
		},
		Streams: StreamsGroup{
			Membership:            l.membership("streams"),
			InitialDelay:          saturate.Millis(l.groupValue("streams.initial.rebalance.delay.ms").Int),
			Standbys:              int(l.groupValue("streams.num.standby.replicas").Int),
			RackTags:              l.groupValue("streams.rack.aware.assignment.tags").List,
			TaskOffsetInterval:    saturate.Millis(l.groupValue("streams.task.offset.interval.ms").Int),
			AcceptableRecoveryLag: l.groupValue("streams.acceptable.recovery.lag").Int,
		},
	}
}

func (l Layers) membership(protocol string) Membership {
	return Membership{
		SessionTimeout:     saturate.Millis(l.groupValue(protocol + ".session.timeout.ms").Int),
		HeartbeatInterval:  saturate.Millis(l.groupValue(protocol + ".heartbeat.interval.ms").Int),
		AssignmentInterval: saturate.Millis(l.groupValue(protocol + ".assignment.interval.ms").Int),
		MaxSize:            int(l.brokerInt("group." + protocol + ".max.size")),
	}
}

// groupValue returns the value of a group key. A group config is kept within the broker's
// bounds, which may have changed since it was set.
func (l Layers) groupValue(name string) Value {
	key := groupIndex[name]
	setting := key.Resolve(l)
	v := key.parseResolved(setting.Value)
	for _, bound := range groupBounds {
		if bound.key != name || setting.Source != FromTopic {
			continue
		}
		if bound.min != "" {
			v.Int = max(v.Int, l.brokerInt(bound.min))
		}
		if bound.max != "" {
			v.Int = min(v.Int, l.brokerInt(bound.max))
		}
	}
	return v
}

// builtInAssignors lists the assignors of each key by name and by Kafka's class.
var builtInAssignors = map[string]map[string]string{
	"group.consumer.assignors": {
		"uniform": "uniform", assignorPackage + "UniformAssignor": "uniform",
		"range": "range", assignorPackage + "RangeAssignor": "range",
	},
	"group.share.assignors": {"simple": "simple", assignorPackage + "SimpleAssignor": "simple"},
	"group.streams.assignors": {
		"sticky": "sticky", "org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor": "sticky",
	},
}

const assignorPackage = "org.apache.kafka.coordinator.group.assignor."

// consumerAssignors returns the names of the listed assignors that klamm has, or the default.
func consumerAssignors(listed []string) (names []string) {
	for _, item := range listed {
		if name, ok := builtInAssignors["group.consumer.assignors"][item]; ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return []string{"uniform", "range"}
	}
	return names
}

// checkGroupProtocols warns of settings that Kafka refuses or that need a Java class.
func (r *reader) checkGroupProtocols() {
	for _, protocol := range []string{"consumer", "share", "streams"} {
		prefix := "group." + protocol
		for _, item := range r.list(prefix + ".assignors") {
			if _, ok := builtInAssignors[prefix+".assignors"][item]; !ok {
				r.warn(prefix+".assignors", "%s is ignored: klamm cannot load Java classes, and uses its built-in assignors", item)
			}
		}
		if r.long(prefix+".heartbeat.interval.ms") >= r.long(prefix+".session.timeout.ms") {
			r.warn(prefix+".session.timeout.ms", "does not exceed %s.heartbeat.interval.ms, so members will be removed between heartbeats", prefix)
		}
	}
	if !slices.Contains(r.list(groupProtocolsKey), "classic") {
		r.warn(groupProtocolsKey, "omits classic, which cannot be disabled")
	}
}

const groupProtocolsKey = "group.coordinator.rebalance.protocols"
