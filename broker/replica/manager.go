package replica

import (
	"errors"
	"iter"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/repair"
	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Store holds the logs in this broker's directories.
type Store interface {
	// Open returns the partition's log, creating it if necessary, and the checkpointed high
	// watermark, or 0 without one. dir is the directory that the metadata assigns. A reserved ID
	// leaves the choice to the store.
	Open(tp protocol.TopicPartition, topicID, dir protocol.UUID, config *TopicConfig) (Log, int64, error)
	// Configure applies a new configuration to the partition's log.
	Configure(tp protocol.TopicPartition, config *TopicConfig)
	// Delete takes logs out of the store at once and removes them from disk later.
	Delete(tps ...protocol.TopicPartition) error
	// SetAside renames the logs that the keep callback rejects to stray directories. That frees
	// their names and loses no data.
	SetAside(keep func(tp protocol.TopicPartition, topicID protocol.UUID) bool) error
}

// Puller runs the replica fetchers.
type Puller interface {
	// Update is called after roles have changed. The first list has the followers with a new leader
	// or leader epoch. The second has the partitions that this broker now leads, that have no
	// leader, or that were deleted.
	Update(follow []Following, leave []*Partition)
}

// Following is a follower and its leader.
type Following struct {
	*Partition
	Leader protocol.NodeID
}

// noPuller is the Puller of a broker without peers.
type noPuller struct{}

func (noPuller) Update([]Following, []*Partition) {}

// Config configures a Manager.
type Config struct {
	// Node is this broker.
	Node protocol.NodeID
	// Store holds the logs.
	Store Store
	// TopicConfig resolves a topic's configuration in an image.
	TopicConfig func(img *metadata.Image, topic string) TopicConfig
	// Parallel is how many partitions change their role at a time. Opening a log waits for the
	// disk, so more than one per processor helps. Default: four per processor.
	Parallel int
	// Puller is notified of role changes. Default: followers do not fetch.
	Puller Puller
	// ISR configures ISR changes.
	ISR ISRConfig
	// Moves configures moves between log directories.
	Moves MoveConfig
	// Healing is optional.
	Healing HealingConfig
	// BootID is vfs.BootID. Without it, a log is not known to be complete after a crash.
	BootID string
	// Tier is nil without remote storage.
	Tier Tier
}

// partitionKey identifies a partition by topic ID, so a recreated topic has different keys.
type partitionKey struct {
	topic     protocol.UUID
	partition int32
}

// Manager holds the partitions of this broker and applies metadata changes to them.
type Manager struct {
	cfg      Config
	log      zerolog.Logger
	proposer *proposer
	image    atomic.Pointer[metadata.Image] // the newest that Apply was given
	arrivals arrivals
	// assignments are the directory assignments to report to the controller.
	assignments  assignments
	mover        *mover
	recovery     recovery
	maintenance  maintenance
	jobs         applyJobs
	departures   departures
	epochReports epochReports
	repairs      *repair.Service
	tombstones   tombstone.Service
	poller       peer.Poller // for departures and tombstones

	partitions partitionTable             // only Apply changes it
	topics     map[protocol.UUID]*Traffic // by topic ID; only Apply uses it

	traffic Traffic // of all topics
	isrs    isrCounts
	writes  [writeShards]pendingWrites

	// backlogs holds at least the backlogs that are not empty.
	backlogs partitionSet[*backlog]
	// unopened are the replicas whose logs cannot be opened or are refused.
	unopened partitionSet[error]
	// postponed are the replicas whose latest role change waits until their running disk I/O ends
	// (disk_work.go).
	postponed partitionSet[struct{}]
	// missedTombstones are the replicas whose logs may be from an earlier assignment; see
	// maybeResetAddingReplica.
	missedTombstones partitionSet[struct{}]

	// applying is held while roles change, by Apply and by the retries of offline replicas.
	// It is taken before every other lock.
	applying sync.Mutex
	started  atomic.Bool // the first image has been applied
}

// NewManager returns a manager without partitions. Apply creates them.
func NewManager(cfg Config, log zerolog.Logger) *Manager {
	if cfg.Parallel <= 0 {
		cfg.Parallel = 4 * runtime.GOMAXPROCS(0)
	}
	if cfg.Puller == nil {
		cfg.Puller = noPuller{}
	}
	log = log.With().Str("component", "replica").Logger()
	m := &Manager{cfg: cfg, log: log, proposer: newProposer(cfg.ISR, log), topics: make(map[protocol.UUID]*Traffic)}
	m.assignments = assignments{wake: make(chan struct{}, 1), pending: make(map[partitionKey]protocol.UUID)}
	m.maintenance.wake = make(chan struct{}, 1)
	m.departures = departures{wake: make(chan struct{}, 1), pending: make(map[protocol.TopicPartition]*departure)}
	m.epochReports.wake = make(chan struct{}, 1)
	m.recovery = m.newRecovery()
	m.poller.Log = log
	m.repairs = m.newRepairs()
	m.mover = newMover(cfg.Moves)
	m.image.Store(metadata.Empty())
	return m
}

// Partition returns the replica of a partition that this broker holds.
func (m *Manager) Partition(topicID protocol.UUID, partition int32) (*Partition, bool) {
	return m.partitions.get(partitionKey{topicID, partition})
}

// Partitions yields all replicas of this broker, in no order. It may miss those that are
// added or deleted meanwhile.
func (m *Manager) Partitions() iter.Seq[*Partition] { return m.partitions.all() }

// HighWatermarks yields the high watermarks to checkpoint.
func (m *Manager) HighWatermarks() iter.Seq2[protocol.TopicPartition, int64] {
	return func(yield func(protocol.TopicPartition, int64) bool) {
		for p := range m.Partitions() {
			if offset, ok := p.HighWatermark(); ok && !yield(p.tp, offset) {
				return
			}
		}
	}
}

// Apply applies a metadata change, which replaces Kafka's former LeaderAndIsr and StopReplica
// requests. One goroutine must call it, in log order. It returns when every affected partition has
// its new role, except for the partitions whose change is postponed until their disk I/O ends. The
// first call must carry the whole metadata, because it renames the logs that the image does not
// contain to stray directories.
func (m *Manager) Apply(delta *metadata.Delta, img *metadata.Image) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.image.Store(img)
	plan := m.plan(delta, img)
	refused := m.reconfigure(delta, img)
	m.delete(plan.deleted, img)
	m.settleDepartures(img)
	if !m.started.Load() {
		m.recovery.noteOrigins(plan, img)
		m.setAside(img)
	}
	m.recovery.enterFlushMode(plan.flushed)
	m.applyPlan(plan, img)
	m.started.Store(true)
	if len(plan.flushed) > 0 {
		m.maintenance.notify() // their logs are open now, and can be synced
	}
	m.reassignRoles(refused)
	m.stopAwaitingInactive(delta, img)
	if leading, following := plan.count(actionLead), plan.count(actionFollow); leading+following+len(plan.deleted) > 0 {
		m.log.Info().Int("leading", leading).Int("following", following).
			Int("deleted", len(plan.deleted)).Int64("offset", img.Offset()).Msg("applied partition changes")
	}
}

// stopAwaitingInactive stops this broker's leaders from waiting for brokers that are now fenced,
// shutting down or replaced. The high watermark waits for a follower that is about to join the ISR,
// and DeleteRecords waits for followers too. If such a replica is outside of the ISR, no partition
// change would end those waits.
func (m *Manager) stopAwaitingInactive(delta *metadata.Delta, img *metadata.Image) {
	for before := range delta.ChangedBrokers() {
		if before == nil || before.Fenced {
			continue
		}
		if epoch, isActive := activeEpoch(img, before.ID); isActive && epoch == before.Epoch {
			continue
		}
		for topic, assigned := range img.PartitionsOn(before.ID) {
			p, hosted := m.Partition(topic.ID, assigned.ID)
			if hosted && assigned.Leader == m.cfg.Node {
				p.expireCandidacies()
				p.mu.Lock()
				p.wakeDeletionsLocked()
				p.mu.Unlock()
			}
		}
	}
}

// applyPlan gives the partitions of a plan their new roles.
func (m *Manager) applyPlan(plan plan, img *metadata.Image) {
	defer m.jobs.await()
	plan.changed = m.postponeBusy(plan.changed)
	led, left := plan.arriving()
	m.arrivals.forget(left)
	m.arrivals.expect(led)
	m.runSteps(plan.changed)
	m.arrivals.wake(led)
	m.updateFetchers(plan)
	m.compareDirectories(plan, img)
}

// step is the action for one partition.
type step struct {
	act       action
	partition *Partition
	before    *metadata.Partition // set only for a deletion
	after     *metadata.Partition // nil for a deletion
}

// plan holds the steps for one delta. Deletions come first, since a new topic may take the name of
// an old one.
type plan struct {
	deleted, changed []step
	// flushed are the new replicas in flush mode, in which every record is synced before it is
	// acknowledged (flush.messages=1).
	flushed map[*Partition]flushStart
}

func (p plan) count(act action) int {
	n := 0
	for _, s := range p.changed {
		if s.act == act {
			n++
		}
	}
	return n
}

// plan chooses the action for each changed partition, and adds new partitions to the table. Until
// those have a role, requests for them get a retriable error.
func (m *Manager) plan(delta *metadata.Delta, img *metadata.Image) plan {
	out := plan{flushed: map[*Partition]flushStart{}}
	for topic := range delta.ChangedTopics() {
		var config *TopicConfig // resolved on first use
		for before, after := range topic.Partitions() {
			id := after
			if id == nil {
				id = before
			}
			key := partitionKey{topic.ID, id.ID}
			p, hosted := m.partitions.get(key)
			now := localState{hosted: hosted}
			if hosted {
				now = p.localState()
			}
			act := transition(m.cfg.Node, now, after)
			switch act {
			case actionNone:
				continue
			case actionDelete:
				m.partitions.remove(key)
				m.leaveTopic(topic.ID)
				out.deleted = append(out.deleted, step{act: act, partition: p, before: before})
				continue
			}
			if !hosted {
				if config == nil {
					config = m.topicConfig(img, topic.Name)
				}
				p = newPartition(protocol.TopicPartition{Topic: topic.Name, Partition: id.ID}, topic.ID, m.cfg.Node, config, m)
				p.traffic, p.writes = m.joinTopic(topic.ID), &m.writes[(uint(topic.ID[15])+uint(id.ID))%writeShards]
				p.tier = m.cfg.Tier
				m.partitions.add(key, p)
			}
			if !hosted && config.isFlushed() {
				out.flushed[p] = m.flushStartOf(before)
			}
			out.changed = append(out.changed, step{act: act, partition: p, after: after})
		}
	}
	return out
}

// runSteps runs steps concurrently and waits for all of them.
func (m *Manager) runSteps(steps []step) {
	var taken atomic.Int64
	work := func() {
		for n := taken.Add(1); n <= int64(len(steps)); n = taken.Add(1) {
			m.change(steps[n-1])
		}
	}
	var workers sync.WaitGroup
	for range min(m.cfg.Parallel, len(steps)) - 1 {
		workers.Go(work)
	}
	work()
	workers.Wait()
}

// updateFetchers reports the new roles to the Puller. Until then a follower may still fetch from
// its previous leader, but rejects the responses.
func (m *Manager) updateFetchers(plan plan) {
	var follow []Following
	var leave []*Partition
	for _, s := range plan.deleted {
		leave = append(leave, s.partition)
	}
	for _, s := range plan.changed {
		if at, ok, _ := s.partition.TryPosition(); ok && at.Leader != protocol.NoNode {
			follow = append(follow, Following{s.partition, at.Leader})
		} else {
			leave = append(leave, s.partition)
		}
	}
	m.cfg.Puller.Update(follow, leave)
}

// change gives a partition its new role.
func (m *Manager) change(s step) {
	p := s.partition
	defer p.writes.begin().Add(-1) // opening a log can hang like an append
	log, checkpointed, err := m.prepareLog(p, s.after)
	if errors.Is(err, errPostponed) {
		m.postpone(p)
		return
	}
	if err != nil {
		m.takeOffline(p, s.after, err)
		return
	}
	oldCopy := m.recovery.beforeRole(s, log)
	p.noteTierElection(log, s.after, oldCopy)
	if m.unopened.has(p) {
		s.act = transition(p.local, localState{}, s.after) // it has no role to update
	}
	wasAdding := p.isAdding()
	if !p.become(s.after, s.act, log, checkpointed) {
		m.postpone(p) // a rewrite has begun since postponeBusy
		return
	}
	if m.unopened.remove(p) {
		m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("partition is online again")
	}
	if p.tier != nil && s.act != actionUpdate {
		p.tier.RoleChanged(p)
	}
	m.recovery.afterRole(s)
	m.epochReports.follow(p, s.after)
	m.maintenance.queueSyncs(p, log, s.after, wasAdding)
	m.resumeMove(p)
	if end, due := p.unflushed(); due && s.act == actionLead {
		m.startLeaderSync(p, end)
	}
	if e := m.log.Debug(); e.Enabled() {
		e.Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Stringer("role", s.act).
			Int32("leader", int32(s.after.Leader)).Int32("leader_epoch", int32(s.after.LeaderEpoch)).Msg("partition role changed")
	}
}

// prepareLog opens a replica's log if necessary, and prepares it for the role that the new
// partition state assigns.
func (m *Manager) prepareLog(p *Partition, after *metadata.Partition) (log partitionLog, checkpointed int64, err error) {
	log, checkpointed, err = m.recovery.openLog(p, after)
	if err != nil {
		return nil, 0, err
	}
	if err := m.maybeResetAddingReplica(p, log, after); err != nil {
		return nil, 0, err
	}
	if err := m.recovery.maybeSkipMissingStart(p, log, after); err != nil {
		return nil, 0, err
	}
	if disk := log.local(); disk != nil {
		disk.SetOnlyReplica(len(after.Replicas) == 1)
	}
	return log, checkpointed, p.assignStartRole(log, after)
}

// setAside renames the logs of partitions that are not assigned to this broker, such as those that
// were deleted while it was down. It matches logs by topic ID.
func (m *Manager) setAside(img *metadata.Image) {
	m.makeStrays(func(tp protocol.TopicPartition, topicID protocol.UUID) bool {
		_, ok := m.Partition(topicID, tp.Partition)
		t, named := img.Topic(tp.Topic)
		return ok && named && t.ID == topicID
	})
}
