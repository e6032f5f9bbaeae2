package replica

import (
	"iter"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Store is what the manager asks of the logs in this broker's directories.
type Store interface {
	// Open returns the partition's log, creating it if there is none, and the
	// high watermark of the last checkpoint, 0 without one. Dir is the directory
	// that the metadata assigns; one of the reserved ids leaves the choice to
	// the store.
	Open(tp protocol.TopicPartition, topicID, dir protocol.UUID, config *TopicConfig) (Log, int64, error)
	// Configure applies a new configuration to the partition's log.
	Configure(tp protocol.TopicPartition, config *TopicConfig)
	// Delete takes logs out of the store at once and removes them from disk later.
	Delete(tps ...protocol.TopicPartition) error
	// SetAside renames the directories of logs that keep says no to, so that
	// their names are free again and nothing is lost.
	SetAside(keep func(tp protocol.TopicPartition, topicID protocol.UUID) bool) error
}

// Puller fetches for the partitions that follow, from their leaders.
type Puller interface {
	// Update is told after a change of roles who follows whom now, also where the
	// leader is the same one under another epoch, and who leads, follows nobody,
	// or is gone.
	Update(follow []Following, leave []*Partition)
}

// Following is a partition and whom it follows.
type Following struct {
	*Partition
	Leader protocol.NodeID
}

// noPuller is that of a broker without peers.
type noPuller struct{}

func (noPuller) Update([]Following, []*Partition) {}

// Config is what a Manager is made from.
type Config struct {
	// Node is this broker.
	Node protocol.NodeID
	// Store has the logs.
	Store Store
	// TopicConfig resolves the configuration of a topic as an image has it.
	TopicConfig func(img *metadata.Image, topic string) TopicConfig
	// Parallel is how many partitions change their role at a time. Opening a log
	// waits for the disk, so more than one per processor is of use. Default:
	// four per processor.
	Parallel int
	// Puller is told who follows whom. Default: nobody is fetched from.
	Puller Puller
	// ISR is what the in-sync sets go by.
	ISR ISRConfig
	// Moves is what moves between log directories go by.
	Moves MoveConfig
	// Healing is optional.
	Healing HealingConfig
	// BootID is vfs.BootID. Without it, a log is not known to be whole after a crash.
	BootID string
}

// partitionKey names a partition for its whole life: a topic that is created
// anew under the same name has another id.
type partitionKey struct {
	topic     protocol.UUID
	partition int32
}

// Manager has the partitions of this broker and follows the metadata with them.
type Manager struct {
	cfg      Config
	logs     *storage.Store // behind cfg.Store; nil if NewStore did not make that
	log      zerolog.Logger
	proposer *proposer
	image    atomic.Pointer[metadata.Image] // the newest that Apply was given
	arrivals arrivals
	denials  peer.Denials
	// assignments is what the controller has to know of directories.
	assignments  assignments
	mover        *mover
	healing      healingState
	removalHolds atomic.Pointer[[]RemovalHold]

	partitions partitionTable             // only Apply changes it
	topics     map[protocol.UUID]*Traffic // of the partitions; only Apply uses it

	traffic Traffic // of all topics
	isrs    isrCounts
	writes  [writeShards]pendingWrites

	// unopened are the replicas whose logs cannot be opened or are refused. untruncated are
	// those that cannot follow their leader, because a copy of their records does not fit.
	unopened, untruncated partitionSet[error]
	startup               startup
	reports               reportSet
	losses                lossList
	maintenance           maintenance

	// applying is held while roles change, by Apply and by the retries of offline replicas.
	// It is taken before every other lock.
	applying sync.Mutex
	started  atomic.Bool // the first image has been applied
}

// NewManager returns a manager of no partitions; Apply makes them.
func NewManager(cfg Config, log zerolog.Logger) *Manager {
	if cfg.Parallel <= 0 {
		cfg.Parallel = 4 * runtime.GOMAXPROCS(0)
	}
	if cfg.Puller == nil {
		cfg.Puller = noPuller{}
	}
	log = log.With().Str("component", "replica").Logger()
	m := &Manager{cfg: cfg, log: log, proposer: newProposer(cfg.ISR, log), topics: make(map[protocol.UUID]*Traffic)}
	m.assignments = assignments{wake: make(chan struct{}, 1), wanted: make(map[partitionKey]protocol.UUID)}
	m.maintenance.wake = make(chan struct{}, 1)
	if disk, ok := cfg.Store.(*diskStore); ok {
		m.logs = disk.logs
		m.startup.read(m.logs)
		m.readLosses()
	}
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

// Apply follows a change of the metadata: what LeaderAndIsr and StopReplica
// requests once said. It is called in order, by one goroutine, and returns when
// every partition that is concerned has its new role. The first call brings all
// there is: logs that no image knows are set aside then.
func (m *Manager) Apply(delta *metadata.Delta, img *metadata.Image) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.image.Store(img)
	plan := m.plan(delta, img)
	refused := m.reconfigure(delta, img)
	m.delete(plan.deleted, img)
	if !m.started.Load() {
		m.noteOrigins(plan, img)
		m.setAside(img)
	}
	m.carryOut(plan, img)
	m.started.Store(true)
	m.reassignRoles(refused)
	if leading, following := plan.count(actionLead), plan.count(actionFollow); leading+following+len(plan.deleted) > 0 {
		m.log.Info().Int("leading", leading).Int("following", following).
			Int("deleted", len(plan.deleted)).Int64("offset", img.Offset()).Msg("applied partition changes")
	}
}

// carryOut gives the partitions of a plan their new roles.
func (m *Manager) carryOut(plan plan, img *metadata.Image) {
	led, left := plan.arriving()
	m.arrivals.forget(left)
	m.arrivals.expect(led)
	m.each(plan.changed, m.change)
	m.arrivals.ring(led)
	m.pull(plan)
	m.compareDirectories(plan, img)
}

// step is what is to be done about one partition.
type step struct {
	act       action
	partition *Partition
	before    *metadata.Partition // only where it is deleted
	after     *metadata.Partition // nil where it is deleted
}

// plan is what a delta means for this broker. What is deleted goes first, since
// a new topic may take the name of an old one.
type plan struct {
	deleted, changed []step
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

// plan decides about every partition that changed, and puts the new ones into
// the table: who asks for them is told to come again until they have a role.
func (m *Manager) plan(delta *metadata.Delta, img *metadata.Image) plan {
	var out plan
	for topic := range delta.ChangedTopics() {
		var config *TopicConfig // of the topic, once it is needed
		for before, after := range topic.Partitions() {
			id := after
			if id == nil {
				id = before
			}
			key := partitionKey{topic.ID, id.ID}
			p, hosted := m.partitions.get(key)
			now := known{hosted: hosted}
			if hosted {
				now = p.known()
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
					resolved := m.cfg.TopicConfig(img, topic.Name)
					config = &resolved
				}
				p = newPartition(protocol.TopicPartition{Topic: topic.Name, Partition: id.ID}, topic.ID, m.cfg.Node, config, m)
				p.traffic, p.writes = m.joinTopic(topic.ID), &m.writes[(uint(topic.ID[15])+uint(id.ID))%writeShards]
				m.partitions.add(key, p)
			}
			out.changed = append(out.changed, step{act: act, partition: p, after: after})
		}
	}
	return out
}

// each does steps of a plan, several at a time, and waits for all.
func (m *Manager) each(steps []step, do func(step)) {
	workers := min(m.cfg.Parallel, len(steps))
	if workers <= 1 {
		for _, s := range steps {
			do(s)
		}
		return
	}
	next := make(chan step)
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for s := range next {
				do(s)
			}
		})
	}
	for _, s := range steps {
		next <- s
	}
	close(next)
	wg.Wait()
}

// pull tells the puller what has become of a plan. Until then a follower's earlier
// leader may be asked, whose answers are refused.
func (m *Manager) pull(plan plan) {
	var follow []Following
	var leave []*Partition
	for _, s := range plan.deleted {
		leave = append(leave, s.partition)
	}
	for _, s := range plan.changed {
		if at, ok := s.partition.Position(); ok && at.Leader != protocol.NoNode {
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
	defer m.track(p, s.after)
	log, checkpointed, err := m.openLog(p, s.after)
	if err == nil {
		err = m.maybeResetAddingReplica(p, log, s.after)
	}
	if err != nil {
		m.takeOffline(p, s.after, err)
		return
	}
	if s.act != actionUpdate {
		m.untruncated.remove(p) // whether it must truncate depends on the leader
	}
	if m.unopened.remove(p) {
		s.act = transition(p.local, known{}, s.after) // it has no role to update
		m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("partition is online again")
	}
	m.noteElection(p, log, s.after)
	p.become(s.after, s.act, log, checkpointed)
	m.confirm(p, log, s.after)
	m.resume(p)
	if end, due := p.unflushed(); due && s.act == actionLead {
		if err := p.flush(end); err != nil {
			m.takeOffline(p, s.after, err)
			return
		}
	}
	if e := m.log.Debug(); e.Enabled() {
		e.Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Stringer("role", s.act).
			Int32("leader", int32(s.after.Leader)).Int32("leader_epoch", int32(s.after.LeaderEpoch)).Msg("partition role changed")
	}
}

// delete stops replicas that were deleted or reassigned, and removes their logs. A log that
// may have records which the remaining replicas lack becomes a stray instead.
func (m *Manager) delete(steps []step, img *metadata.Image) {
	tps := make([]protocol.TopicPartition, 0, len(steps))
	strays := map[protocol.TopicPartition]bool{}
	for _, s := range steps {
		p, reason := s.partition, protocol.ErrUnknownTopicOrPartition
		if t, exists := img.TopicByID(p.topicID); exists {
			reason = protocol.ErrNotLeaderForPartition
			if after, ok := t.Partition(p.tp.Partition); !ok || !p.isRedundant(after) || onlyWithdrawnRemain(s.before, after) {
				strays[p.tp] = true
			}
		}
		p.stop(reason)
		m.forgetOrigin(p)
		m.reports.put(p, false, false)
		m.untruncated.remove(p)
		if neverOpened := m.unopened.remove(p) && !m.hasLog(p); !neverOpened && !strays[p.tp] {
			tps = append(tps, p.tp)
		}
	}
	if len(strays) > 0 {
		if err := m.cfg.Store.SetAside(func(tp protocol.TopicPartition, _ protocol.UUID) bool { return !strays[tp] }); err != nil {
			m.log.Error().Err(err).Msg("cannot rename stray logs")
		}
	}
	// Each chunk counts as one write, so that a large deletion is not taken for a hanging disk.
	for chunk := range slices.Chunk(tps, deletionChunk) {
		pending := m.writes[0].begin()
		err := m.cfg.Store.Delete(chunk...)
		pending.Add(-1)
		if err != nil {
			// They are set aside at the next start.
			m.log.Error().Err(err).Msg("cannot delete logs")
		}
	}
}

// onlyWithdrawnRemain reports whether a reassignment leaves only withdrawn replicas in the ISR.
// They may be damaged, and then the departing replica has the last copy of what they lack.
// A replica ends its withdrawal when no other can lead, so the state before the change counts too.
func onlyWithdrawnRemain(before, after *metadata.Partition) bool {
	return len(after.ISR) > 0 && !slices.ContainsFunc(after.ISR, func(id protocol.NodeID) bool {
		return !withdrawn(after, id) && (before == nil || !withdrawn(before, id))
	})
}

// deletionChunk is how many logs one call to the store deletes.
const deletionChunk = 500

// hasLog reports whether the store has a log of the partition with its topic ID, or a
// directory that it cannot open.
func (m *Manager) hasLog(p *Partition) bool {
	if m.logs == nil {
		return false
	}
	log, ok := m.logs.Get(p.tp)
	return ok && log.TopicID() == p.topicID || m.logs.Unopened(p.tp)
}

// setAside renames the logs of partitions that are not, or no longer, assigned
// to this broker: it was down when they were deleted. They are told by topic id.
func (m *Manager) setAside(img *metadata.Image) {
	err := m.cfg.Store.SetAside(func(tp protocol.TopicPartition, topicID protocol.UUID) bool {
		_, ok := m.Partition(topicID, tp.Partition)
		t, named := img.Topic(tp.Topic)
		return ok && named && t.ID == topicID
	})
	if err != nil {
		m.log.Error().Err(err).Msg("cannot rename stray logs")
	}
}

// reconfigure passes changed configurations on to the partitions that were here
// before this delta. It returns those whose topics are refused now.
func (m *Manager) reconfigure(delta *metadata.Delta, img *metadata.Image) (refused []*Partition) {
	all := false
	topics := make(map[string]*TopicConfig)
	for res := range delta.ChangedConfigs() {
		switch res.Type {
		case metadata.ResourceTopic:
			topics[res.Name] = nil
		case metadata.ResourceBroker:
			all = true // defaults of topic configs may be among them
		}
	}
	if !m.started.Load() || len(topics) == 0 && !all {
		return nil
	}
	for p := range m.Partitions() {
		config, ok := topics[p.tp.Topic]
		if !ok && !all {
			continue
		}
		if config == nil {
			resolved := m.cfg.TopicConfig(img, p.tp.Topic)
			config = &resolved
			topics[p.tp.Topic] = config
		}
		p.setConfig(config)
		m.cfg.Store.Configure(p.tp, config)
		if config.Refusal != nil {
			refused = append(refused, p)
		}
	}
	return refused
}

// events is what a partition tells of itself. It is called with Partition.mu
// held.
type events interface {
	// inSyncChanges: its leader may want another ISR.
	inSyncChanges(p *Partition)
	// came: a follower fetches for the first time under a leader epoch.
	came(p *Partition, follower protocol.NodeID, epoch protocol.LeaderEpoch)
	// truncated: what its leader does not have is gone, from offset to the end
	// that was.
	truncated(tp protocol.TopicPartition, offset, end int64)
	// keep copies records before they are truncated. It is called without Partition.mu.
	keep(p *Partition, log Log, loss storage.Loss) error
	// lost: what is gone had been committed, up to end.
	lost(tp protocol.TopicPartition, offset, end int64)
	// unclean: this broker leads without having been in sync, from offset on.
	unclean(tp protocol.TopicPartition, epoch protocol.LeaderEpoch, offset int64)
	// gaveUp: a follower has cut off what its leader should have had.
	gaveUp(tp protocol.TopicPartition, follower protocol.NodeID, loss protocol.Loss)
}

func (m *Manager) inSyncChanges(p *Partition) { m.proposer.add(p) }

func (m *Manager) came(p *Partition, follower protocol.NodeID, epoch protocol.LeaderEpoch) {
	m.arrivals.came(follower, p, epoch)
}

func (m *Manager) truncated(tp protocol.TopicPartition, offset, end int64) {
	m.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).
		Int64("offset", offset).Int64("end", end).Msg("truncated replica to match its leader")
}

func (m *Manager) lost(tp protocol.TopicPartition, offset, end int64) {
	m.log.Error().Str("topic", tp.Topic).Int32("partition", tp.Partition).
		Int64("from", offset).Int64("to", end).Msg("truncated committed records: the leader was elected without them")
}

func (m *Manager) unclean(tp protocol.TopicPartition, epoch protocol.LeaderEpoch, offset int64) {
	m.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).Int32("leader_epoch", int32(epoch)).
		Int64("offset", offset).Msg("unclean leader election: records from this offset on may be lost")
}

func (m *Manager) gaveUp(tp protocol.TopicPartition, follower protocol.NodeID, loss protocol.Loss) {
	level, message := zerolog.ErrorLevel, "records are lost: a follower truncated them after an unclean leader election"
	if loss.Committed <= loss.From {
		level, message = zerolog.WarnLevel, "records may be lost: a follower truncated records above its high watermark after an unclean leader election"
	}
	m.log.WithLevel(level).Str("topic", tp.Topic).Int32("partition", tp.Partition).Int32("replica", int32(follower)).
		Int64("from", loss.From).Int64("to", loss.To).Int64("committed", loss.Committed).Msg(message)
}
