package group

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Config is what groups are subject to.
type Config struct {
	// InitialRebalanceDelay is how long the first member of a group waits for
	// more: longer means fewer rebalances at the start of a fleet, and a later
	// start (group.initial.rebalance.delay.ms, 3 s).
	InitialRebalanceDelay time.Duration
	// MinSessionTimeout and MaxSessionTimeout bound what a member may ask for
	// (group.min.session.timeout.ms, group.max.session.timeout.ms; 6 s and 30 min).
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// MaxSize bounds the members of a group (group.max.size, none).
	MaxSize int
	// MaxMetadataBytes bounds the text that goes with an offset, in characters
	// as Java counts them (offset.metadata.max.bytes, 4096).
	MaxMetadataBytes int
	// Retention is how long offsets are kept after their group has become empty,
	// or after the commit where there never was a member
	// (offsets.retention.minutes, 7 days).
	Retention time.Duration
	// RetentionCheck is how often what has expired is removed
	// (offsets.retention.check.interval.ms, 10 min).
	RetentionCheck time.Duration
	// Memory limits the state of the groups. Default: no limit.
	Memory *Memory
	// Broker is a pointer to keep Config comparable. Default: no metadata, and default settings.
	Broker *Broker
	// Rebalances is optional.
	Rebalances *Rebalances
}

// Broker is what groups need to know of the coordinator's broker.
type Broker struct {
	// Image returns metadata that is at least as new as the partition's leadership and as
	// every TopicsCreated and TopicsDeleted. It is required.
	Image func() *metadata.Image
	// Node and Static, the broker's configuration, are needed for the settings of modern groups.
	Node   protocol.NodeID
	Static config.Lookup
}

// newMemberTimeout is how long a new member may wait for its first assignment
// before it counts as gone. Its session timeout may be shorter than the
// rebalance that it waits for (GroupCoordinatorConfig.java).
const newMemberTimeout = 5 * time.Minute

// Machine is the groups of one partition. It implements coordinator.Machine.
type Machine struct {
	cfg     Config
	log     zerolog.Logger
	groups  map[string]*group // classic
	modern  map[string]*modernGroup
	offsets offsetStore
	pending *pendingOffsets
	// uncommitted lets a read see the offsets as of the high watermark.
	uncommitted uncommittedOffsets
	// awaitsRejoin has the groups from which positionLost has just removed a member.
	awaitsRejoin map[string]bool
	// expiryClock may be nil; see package expiry.
	expiryClock func() time.Time

	retiring bool                // begin no generation
	retirees []coordinator.Token // wait until those begun are complete

	histories   map[string]*history
	hashes      map[string]hashedTopic // by name
	topicEvents int                    // counts TopicsCreated, TopicsDeleted and ACLsChanged
	loadedAt    time.Time

	// These are collected by the load, for Loaded.
	unknown map[grouprecord.Type]int // records by key type that this version does not know
	// superseded has the tombstones of modern groups that release 2a640a9, which skipped their
	// records, has replaced by classic groups.
	superseded map[string][]coordinator.Record
	// downgrade is where a classic record would follow the last tombstone of a consumer group.
	downgrade struct {
		group  string
		offset int64
	}
}

// NewMachine returns a machine of no groups.
func NewMachine(cfg Config, log zerolog.Logger) *Machine {
	if cfg.Memory == nil {
		cfg.Memory = NewMemory(math.MaxInt64)
	}
	if cfg.Broker == nil {
		img := metadata.Empty()
		cfg.Broker = &Broker{Image: func() *metadata.Image { return img }}
	}
	if cfg.Rebalances == nil {
		cfg.Rebalances = new(Rebalances)
	}
	return &Machine{
		cfg: cfg, log: log, groups: make(map[string]*group), modern: make(map[string]*modernGroup),
		histories: make(map[string]*history), hashes: make(map[string]hashedTopic),
		offsets: offsetStore{byGroup: make(map[string]*groupOffsets), memory: cfg.Memory},
		pending: newPendingOffsets(cfg.Memory), awaitsRejoin: make(map[string]bool),
		unknown: make(map[grouprecord.Type]int), superseded: make(map[string][]coordinator.Record),
	}
}

// Loaded implements coordinator.Machine: it gives every member that was loaded
// a full session.
func (m *Machine) Loaded(now time.Time) coordinator.Outcome {
	for kind, records := range m.unknown {
		m.log.Warn().Int16("key_type", int16(kind)).Int("records", records).Msg("skipped group records of an unknown type")
	}
	t := &turn{Machine: m, now: now}
	for _, name := range slices.Sorted(maps.Keys(m.superseded)) {
		t.add(m.superseded[name]...)
	}
	m.unknown, m.superseded, m.loadedAt, t.out.Split = nil, nil, now, true
	for _, name := range slices.Sorted(maps.Keys(m.modern)) {
		t.resumeModern(m.modern[name])
	}
	t.timer("retention", m.cfg.RetentionCheck, retentionCheck{})
	// Timers with one deadline fire in the order in which they were set.
	for _, name := range slices.Sorted(maps.Keys(m.groups)) {
		g := m.groups[name]
		for _, member := range g.members {
			t.session(g, member)
		}
		if len(g.members) > 0 {
			m.log.Info().Str("group", g.name).Int("members", len(g.members)).Int32("generation", g.generation).Msg("group loaded")
		}
		if len(g.members) > m.cfg.MaxSize {
			t.recordEvent(name, explain.Event{Cause: explain.ConfigChanged, Detail: "the group exceeds group.max.size"})
			t.prepareRebalance(g)
		} else if g.downgraded {
			t.recordEvent(name, downgradeEvent)
			t.prepareRebalance(g)
		}
	}
	return t.out
}

var _ coordinator.Combiner = (*Machine)(nil)

// Combines implements coordinator.Combiner: offset commits depend only on membership.
func (m *Machine) Combines(event any) bool {
	e, ok := event.(Commit)
	return ok && e.Transaction == nil
}

// Handle implements coordinator.Machine.
func (m *Machine) Handle(now time.Time, to coordinator.Token, event any) coordinator.Outcome {
	if len(m.uncommitted.changes) >= changesPerDrop {
		m.uncommitted.dropCommitted()
	}
	t := &turn{Machine: m, now: now}
	switch e := event.(type) {
	case Join:
		t.join(to, e)
	case Sync:
		t.sync(to, e.Request)
	case Heartbeat:
		t.heartbeat(to, e.Request)
	case Leave:
		t.leave(to, e.Request)
	case ConsumerHeartbeat:
		t.consumerHeartbeat(to, e)
	case ShareHeartbeat:
		t.shareHeartbeat(to, e)
	case StreamsHeartbeat:
		t.streamsHeartbeat(to, e)
	case DescribeModern:
		t.describeModern(to, e)
	case SharesInitialized:
		t.sharesInitialized(to, e)
	case ListShares:
		t.listShares(to, e.Group)
	case ResetShares:
		t.resetShares(to, e)
	case DeleteShares:
		t.deleteShares(to, e)
	case SharesDeleted:
		t.sharesDeleted(to, e)
	case ListOffsets:
		t.listOffsets(to)
	case Commit:
		t.commit(to, e)
	case CopyOffsets:
		t.copyOffsets(to, e)
	case ListMirrored:
		t.listMirrored(to, e)
	case ChangeMirrored:
		t.changeMirrored(to, e)
	case Marker:
		t.writeMarker(to, e)
	case Fetch:
		t.fetch(to, e)
	case DeleteOffsets:
		t.deleteOffsets(to, e)
	case Describe:
		t.describe(to, e.Group, false)
	case Explain:
		t.describe(to, e.Group, true)
	case Count:
		t.count(to)
	case List:
		t.list(to, e)
	case Delete:
		t.deleteGroup(to, e.Group, false)
	case FinishDelete:
		t.deleteGroup(to, e.Group, true)
	case TopicsCreated:
		m.topicEvents++
		t.topicsCreated(e.Topics)
	case TopicsDeleted:
		m.topicEvents++
		t.topicsDeleted(e.Topics)
	case ACLsChanged:
		m.topicEvents++
	case Retire:
		t.retire(to)
	case sessionExpired:
		t.sessionExpired(e)
	case joinExpired:
		if g := m.groups[e.group]; g != nil {
			t.completeJoin(g)
		}
	case initialDelay:
		t.initialDelayPassed(e)
	case syncExpired:
		t.syncExpired(e)
	case memberExpired:
		t.expireMember(e)
	case positionLost:
		t.positionLost(e)
	case rejoinEnded:
		delete(m.awaitsRejoin, e.group)
	case assignmentDue:
		t.assignAfterDelay(e.group)
	case assigned:
		t.storeAssignment(e)
	case matched:
		t.storeMatches(e)
	case rewriteOffsets:
		t.rewriteOffsets(e.group)
	case retentionCheck:
		t.timer("retention", t.cfg.RetentionCheck, retentionCheck{})
		t.expireOffsets(m.names(), anyGroup.mayExpire)
	case MakeRoom:
		t.makeRoom(to)
	default:
		panic(fmt.Sprintf("group: unknown event %T", event))
	}
	t.maybeRetired()
	return t.out
}

// Timer keys. A session's ends with the member, who may be called anything.
func sessionKey(group, member string) string {
	return fmt.Sprintf("session %d %s %s", len(group), group, member)
}
func joinKey(group string) string { return "join " + group }
func syncKey(group string) string { return "sync " + group }

func ms(n int32) time.Duration { return saturate.Millis(n) }

// session restarts a member's session.
func (t *turn) session(g *group, m *member) {
	t.timer(sessionKey(g.name, m.id), ms(m.sessionTimeoutMs), sessionExpired{g.name, m.id})
}

func joinError(member string, code protocol.Error) *kmsg.JoinGroupResponse {
	return &kmsg.JoinGroupResponse{ErrorCode: int16(code), Generation: -1, MemberID: member}
}

func syncError(code protocol.Error) *kmsg.SyncGroupResponse {
	return &kmsg.SyncGroupResponse{ErrorCode: int16(code), MemberAssignment: []byte{}}
}
