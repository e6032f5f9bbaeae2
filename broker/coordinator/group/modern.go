package group

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The types of groups, as ListGroups names them.
const (
	Classic  = "classic"
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)

// The states of modern groups, besides empty and stable.
const (
	notReady    state = "NotReady"
	assigning   state = "Assigning"
	reconciling state = "Reconciling"
)

// Member epochs with a meaning of their own.
const (
	joinEpoch        int32 = 0
	leaveEpoch       int32 = -1
	staticLeaveEpoch int32 = -2 // the member keeps its assignment for a successor
)

// modernGroup is a consumer, share or streams group. The fields above "not persisted" change
// only by replay.
type modernGroup struct {
	name string
	kind string // Consumer, Share or Streams

	// epoch rises with every change that needs a new assignment. metadataHash covers the
	// subscribed topics as of that epoch.
	epoch        int32
	metadataHash int64
	// targets is the assignment that members move towards. It was computed for
	// assignmentEpoch at assignedMs, which is 0 if unknown.
	targets         map[string]assignment
	assignmentEpoch int32
	assignedMs      int64

	members map[string]*modernMember
	static  map[string]string // member IDs by instance ID
	// These count the members that subscribe to a topic or a pattern, or prefer an assignor.
	topics, patterns, assignors counts[string]
	// owners counts the members that hold each active unit. In a streams group, hosted counts
	// the holders of a task, in any role, within each process.
	owners counts[unit]
	hosted counts[hostedTask]

	matches map[string][]string // sorted topics by pattern
	// hasTopicsRecord is set until the record that Kafka 4.0 wrote is deleted.
	hasTopicsRecord bool
	share           shareState
	streams         streamsState

	// emptySinceMs is the time of the group's last record. The departure of the last member raises the
	// epoch, and compaction keeps that record.
	emptySinceMs int64

	// Not persisted.
	settings       *config.Group
	settingsOffset int64     // of the image that settings come from
	hashOffset     int64     // of the image with which metadataHash was last compared
	computing      bool      // a task computes the target assignment
	atMemoryLimit  bool      // the last assignment or match did not fit
	waitingUntil   time.Time // the end of a delay of the next assignment
	replacements   int       // of static members
	matching       matchState

	memory *Memory
	bytes  int
	peak   peak
}

type hostedTask struct {
	process string
	task    unit // in the active role
}

// counts is a multiset.
type counts[K comparable] map[K]int

func (c counts[K]) add(key K, by int) {
	if c[key] += by; c[key] == 0 {
		delete(c, key)
	}
}

// modernMember is a member of a modern group.
type modernMember struct {
	id string
	subscription
	progress

	// Not persisted.
	changes               int // counts its requests and replayed records
	joined                joinTime
	lastHeartbeat         time.Time
	deadline              time.Time // for its part in a rebalance; zero if there is none
	taskOffsets, taskEnds []kmsg.TaskOffset
}

// subscription is what a member has said about itself.
type subscription struct {
	instance, rack       *string
	clientID, clientHost string
	rebalanceTimeoutMs   int32

	topics   []string // sorted; nil if empty
	pattern  string
	assignor *string
	classic  *grouprecord.ClassicMember // set for a classic member of a consumer group

	topologyEpoch int32
	process       string
	endpoint      *grouprecord.Endpoint
	tags          []grouprecord.KeyValue // sorted; nil if empty
}

// progress is how far a member has come towards its target.
type progress struct {
	epoch, previousEpoch int32
	phase                phase
	// revoking are the units that the member has been told to give up. It still owns them.
	assigned, revoking assignment
}

// phase is Kafka's state of a member, with the numbers of consumer groups.
type phase int8

const (
	settled    phase = iota // it has its target as of its epoch
	unrevoked               // it must give up units before its epoch can rise
	unreleased              // it waits for units that others still own
)

// firstEpoch is the epoch of a new group, and of its empty assignment.
const firstEpoch = 1

// noOffset is not the offset of any image.
const noOffset = -2

func newModernGroup(name, kind string, memory *Memory) *modernGroup {
	return &modernGroup{
		name: name, kind: kind, epoch: firstEpoch, assignmentEpoch: firstEpoch, memory: memory,
		targets: make(map[string]assignment), members: make(map[string]*modernMember), static: make(map[string]string),
		topics: counts[string]{}, patterns: counts[string]{}, assignors: counts[string]{},
		owners: counts[unit]{}, hosted: counts[hostedTask]{}, matches: make(map[string][]string),
		hashOffset: noOffset, streams: streamsState{validatedEpoch: -1, storedDescription: -1, failedDescription: -1},
	}
}

func newModernMember(id string) *modernMember {
	return &modernMember{id: id, progress: progress{previousEpoch: -1}}
}

func (g *modernGroup) charge(bytes int) {
	g.bytes += bytes
	g.memory.Add(int64(bytes))
}

// indexSubscription adds (by = 1) or removes (by = −1) a member's subscription in the counts.
func (g *modernGroup) indexSubscription(m *modernMember, by int) {
	g.charge(by * (memberSize(g.name, m.id) + m.subscription.size()))
	for _, topic := range m.topics {
		g.topics.add(topic, by)
	}
	if m.pattern != "" {
		g.patterns.add(m.pattern, by)
	}
	if m.assignor != nil {
		g.assignors.add(*m.assignor, by)
	}
	switch {
	case m.instance == nil:
	case by > 0:
		g.static[*m.instance] = m.id
	case g.static[*m.instance] == m.id:
		delete(g.static, *m.instance)
	}
}

// indexUnits is indexSubscription for the units that a member holds. While a compacted log is
// replayed, several members can hold the same one.
func (g *modernGroup) indexUnits(m *modernMember, by int) {
	for _, held := range []assignment{m.assigned, m.revoking} {
		g.charge(by * len(held) * heldOverhead)
		for _, grant := range held {
			if grant.role == active && g.kind != Share {
				g.owners.add(grant.unit, by)
			}
			if g.kind == Streams {
				g.hosted.add(hostedTask{m.process, grant.as(active)}, by)
			}
		}
	}
}

// staticMember returns the member with an instance ID, or nil.
func (g *modernGroup) staticMember(instance *string) *modernMember {
	if instance != nil {
		if id, ok := g.static[*instance]; ok {
			return g.members[id]
		}
	}
	return nil
}

// sortedMembers lists static members first, by instance ID, so that a restart keeps their place.
func (g *modernGroup) sortedMembers() []*modernMember {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *modernMember) int {
		switch {
		case a.instance != nil && b.instance != nil:
			return cmp.Or(cmp.Compare(*a.instance, *b.instance), cmp.Compare(a.id, b.id))
		case a.instance != nil:
			return -1
		case b.instance != nil:
			return 1
		}
		return cmp.Compare(a.id, b.id)
	})
}

func (g *modernGroup) isReconciled(m *modernMember) bool {
	return m.phase == settled && m.epoch == g.assignmentEpoch
}

func (g *modernGroup) currentState() state {
	switch {
	case len(g.members) == 0:
		return empty
	case g.kind == Share:
		return stable
	case g.kind == Streams && !g.streams.isValidated():
		return notReady
	case g.epoch > g.assignmentEpoch:
		return assigning
	case !g.allReconciled():
		return reconciling
	}
	return stable
}

func (g *modernGroup) allReconciled() bool {
	for _, m := range g.members {
		if !g.isReconciled(m) {
			return false
		}
	}
	return true
}

// Settings returns a group's settings on a broker with the given static configuration.
func Settings(img *metadata.Image, node protocol.NodeID, static config.Lookup, group string) config.Group {
	layers := img.Layers(node, static)
	layers.Topic = img.ConfigsOf(metadata.Resource{Type: metadata.ResourceGroup, Name: group})
	return config.ResolveGroup(layers)
}

// settingsOf returns a group's settings as of the current image.
func (m *Machine) settingsOf(g *modernGroup) *config.Group {
	if img := m.cfg.Broker.Image(); g.settings == nil || g.settingsOffset != img.Offset() {
		g.settings, g.settingsOffset = new(Settings(img, m.cfg.Broker.Node, m.cfg.Broker.Static, g.name)), img.Offset()
	}
	return g.settings
}

func (m *Machine) membership(g *modernGroup) config.Membership {
	settings := m.settingsOf(g)
	switch g.kind {
	case Share:
		return settings.Share.Membership
	case Streams:
		return settings.Streams.Membership
	default:
		return settings.Consumer.Membership
	}
}
