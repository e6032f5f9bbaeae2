package sharestate

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/protocol"
)

// Config is what a machine is made from.
type Config struct {
	// UpdatesPerSnapshot is how many updates may follow a snapshot.
	UpdatesPerSnapshot int
	// PruneInterval is how often the log is pruned. A share partition whose snapshot is older
	// than ColdSnapshotInterval gets a new one, so that it does not hold the log back.
	PruneInterval, ColdSnapshotInterval time.Duration
	Memory                              *statelimit.Memory

	// Exists reports whether a partition is in metadata at least as new as the shard.
	Exists func(Partition) bool
	// Outages returns what that metadata says of a share partition. Default: there were none.
	Outages func(Key) Outages
	// Prune deletes the log below an offset. It is called once the snapshots that replace those
	// records are committed.
	Prune func(offset int64)
}

// Machine holds the share partitions of one partition. It implements coordinator.Machine.
type Machine struct {
	cfg     Config
	log     zerolog.Logger
	entries map[Key]*entry
	// lastOffset is the offset of the last record that was replayed.
	lastOffset int64
	// barrierOffset is the offset of the last barrier (see package proof), or 0.
	barrierOffset int64
	// written counts the records of requests since countWrites last scheduled snapshots.
	written int
}

// entry is the state of one share partition.
type entry struct {
	State
	snapshotEpoch int32
	// createMs is when a change last caused a snapshot. A cold snapshot changes only writeMs.
	createMs, writeMs int64
	// snapshotOffset is the offset of the first record that the state depends on.
	snapshotOffset int64
	updates        int // since the snapshot
	// wasUpdated is set once an update of this state epoch has been replayed. A snapshot does not show that.
	wasUpdated  bool
	undecodable bool
}

// usedByLeader reports whether the state shows a change since it was initialized with a leader epoch.
// A group that has lost records may reuse its state epoch for a reset, so only the updates since the snapshot count then.
func (e *entry) usedByLeader(o Outages) bool {
	isUpdated := e.updates > 0 || (e.wasUpdated && !o.GroupLost)
	return isUpdated || e.LeaderEpoch > o.lastEpoch() || e.Complete > 0 || len(e.Batches) > 0
}

// NewMachine returns a machine without share partitions.
func NewMachine(cfg Config, log zerolog.Logger) *Machine {
	if cfg.Outages == nil {
		cfg.Outages = func(Key) Outages { return Outages{StartsAtEnd: func() bool { return true }} }
	}
	return &Machine{cfg: cfg, log: log, entries: make(map[Key]*entry)}
}

// Loaded implements coordinator.Machine.
func (m *Machine) Loaded(time.Time) coordinator.Outcome {
	out := m.removeDeletedTopics()
	out.Timers = []coordinator.Timer{m.pruneTimer(), m.coldSnapshotTimer()}
	return out
}

// Handle implements coordinator.Machine.
func (m *Machine) Handle(now time.Time, to coordinator.Token, event any) coordinator.Outcome {
	switch e := event.(type) {
	case Request:
		state, records, err := m.decide(now.UnixMilli(), e)
		// A snapshot must not be refused for its size, or the share partition would be stuck.
		return coordinator.Outcome{
			Records:   records,
			Mandatory: true,
			Replies:   []coordinator.Reply{{To: to, Answer: state, Err: err}},
			Timers:    m.countWrites(len(records)),
		}
	case fullSnapshotDue:
		return m.snapshotAll(now)
	case TopicsDeleted:
		return m.removeDeletedTopics()
	case pruneDue:
		return m.prune()
	case coldSnapshotDue:
		out := m.snapshots(now.UnixMilli(), m.coldKeys(now))
		out.Timers = []coordinator.Timer{m.coldSnapshotTimer()}
		return out
	}
	panic(fmt.Sprintf("sharestate: unknown event %T", event))
}

func (m *Machine) decide(nowMs int64, r Request) (State, []coordinator.Record, error) {
	old := m.entries[r.Key]
	if err := m.check(r, old); err != nil {
		return State{}, nil, err
	}
	switch r.Operation {
	case Initialize:
		records, err := m.initialize(nowMs, r, old)
		return State{}, records, err
	case Read:
		return m.read(nowMs, r, old)
	case Write:
		records, err := m.write(nowMs, r, old)
		return State{}, records, err
	case Delete:
		if old == nil {
			return State{}, nil, nil
		}
		return State{}, []coordinator.Record{tombstone(r.Key)}, nil
	}
	if old == nil {
		return State{StartOffset: Unset, Complete: Unset}, nil, nil
	}
	summary, _ := m.cfg.Outages(r.Key).rewind(old.State)
	summary.Batches = nil
	return summary, nil, nil
}

var errNotInitialized = protocol.Errorf(protocol.ErrInvalidRequest, "The share partition is not initialized; join the group and subscribe to the topic.")

// IsNotInitialized reports whether a request failed because the group's offsets were deleted or never initialized.
// It compares the text, because the error may have come from another broker, and other errors have the same code.
func IsNotInitialized(err error) bool {
	return strings.HasSuffix(err.Error(), errNotInitialized.Error())
}

// check validates a request in Kafka's order.
func (m *Machine) check(r Request, old *entry) error {
	byLeader := r.Operation == Read || r.Operation == Write
	hasStateEpoch := r.Operation == Initialize || r.Operation == Write
	switch {
	case r.Key.Index < 0:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The partition %d is negative.", r.Key.Index)
	case byLeader && r.LeaderEpoch < 0:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The leader epoch %d is negative.", r.LeaderEpoch)
	case hasStateEpoch && r.StateEpoch < 0:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The state epoch %d is negative.", r.StateEpoch)
	case hasStateEpoch && r.StartOffset < Unset:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The start offset %d is below -1.", r.StartOffset)
	case slices.ContainsFunc(r.Batches, func(b Batch) bool { return !b.valid() }):
		return protocol.Errorf(protocol.ErrInvalidRequest, "A state batch has invalid offsets, state or delivery count.")
	case old == nil && byLeader && (r.Operation == Write || !m.cfg.Outages(r.Key).StateLost):
		return errNotInitialized
	case old == nil:
	case old.undecodable && r.Operation != Initialize && r.Operation != Delete:
		return protocol.Errorf(protocol.ErrUnknownServerError, "The share partition's record cannot be decoded; reset or delete the group's offsets.")
	case byLeader && r.LeaderEpoch < old.LeaderEpoch:
		return protocol.Errorf(protocol.ErrFencedLeaderEpoch, "The leader epoch %d is older than %d.", r.LeaderEpoch, old.LeaderEpoch)
	case hasStateEpoch && r.StateEpoch < old.StateEpoch && (byLeader || !m.cfg.Outages(r.Key).GroupLost):
		return protocol.Errorf(protocol.ErrFencedStateEpoch, "The state epoch %d is older than %d.", r.StateEpoch, old.StateEpoch)
	}
	if !m.cfg.Exists(r.Key.Partition) {
		return protocol.ErrUnknownTopicOrPartition
	}
	return nil
}

func (m *Machine) initialize(nowMs int64, r Request, old *entry) ([]coordinator.Record, error) {
	next := entry{State: State{StateEpoch: r.StateEpoch, StartOffset: r.StartOffset}, createMs: nowMs, writeMs: nowMs}
	outages := m.cfg.Outages(r.Key)
	next.LeaderEpoch = outages.lastEpoch() // the new start offset follows these elections
	if r.StartOffset == Unset {
		next.Complete = Unset
	}
	if old != nil {
		// A retry may arrive after acknowledgements. Added partitions start at 0, but so may a reset.
		retry := r.StartOffset == Unset || (r.StartOffset == 0 && old.usedByLeader(outages))
		forgotten := outages.GroupLost && r.StartOffset == Unset
		if ((r.StateEpoch == old.StateEpoch && retry) || forgotten) && !old.undecodable {
			return nil, nil
		}
		if r.StateEpoch < old.StateEpoch {
			next.StateEpoch = old.StateEpoch + 1 // the group's epoch went back, but leaders must still be fenced
		}
		next.snapshotEpoch = old.snapshotEpoch + 1
	}
	if err := m.checkGrowth(r.Key, old, &next); err != nil {
		return nil, err
	}
	return []coordinator.Record{snapshotRecord(r.Key, &next)}, nil
}

// read gives a leader the state, and fences the earlier leaders.
func (m *Machine) read(nowMs int64, r Request, old *entry) (State, []coordinator.Record, error) {
	if old != nil && r.LeaderEpoch == old.LeaderEpoch {
		return old.State, nil, nil
	}
	outages := m.cfg.Outages(r.Key)
	if r.Elections != nil {
		outages.Elections = r.Elections
	}
	next := entry{State: outages.lostState()}
	if old != nil {
		next = *old
	}
	state, rewound := outages.rewind(next.State)
	next.State = state
	next.LeaderEpoch = r.LeaderEpoch
	if old != nil && !rewound {
		return next.State, m.change(nowMs, r.Key, next, nil), nil
	}
	if err := m.checkGrowth(r.Key, old, &next); err != nil {
		return State{}, nil, err
	}
	return next.State, nextSnapshot(nowMs, r.Key, next), nil // an update could not remove batches
}

func (m *Machine) write(nowMs int64, r Request, old *entry) ([]coordinator.Record, error) {
	next := *old
	switch {
	case r.StartOffset > old.StartOffset:
		next.StartOffset, next.Complete = r.StartOffset, r.Complete
	case r.StartOffset == old.StartOffset:
		next.Complete = max(old.Complete, r.Complete)
	}
	written := normalize(r.Batches, next.StartOffset)
	next.Batches = Merge(old.Batches, written, next.StartOffset)
	if err := m.checkGrowth(r.Key, old, &next); err != nil {
		return nil, err
	}
	// The update has the merged states, so that Kafka's replay reaches the same result.
	return m.change(nowMs, r.Key, next, intersect(next.Batches, written)), nil
}

// change returns the record that leads to next: an update, or a snapshot when one is due.
func (m *Machine) change(nowMs int64, key Key, next entry, changed []Batch) []coordinator.Record {
	if next.updates < m.cfg.UpdatesPerSnapshot {
		return []coordinator.Record{updateRecord(key, &next, changed)}
	}
	return nextSnapshot(nowMs, key, next)
}

func nextSnapshot(nowMs int64, key Key, next entry) []coordinator.Record {
	next.snapshotEpoch, next.createMs, next.writeMs = next.snapshotEpoch+1, nowMs, nowMs
	return []coordinator.Record{snapshotRecord(key, &next)}
}

var _ coordinator.KeyLister = (*Machine)(nil)

// StoredKeys implements coordinator.KeyLister.
func (m *Machine) StoredKeys() iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range m.entries {
			if !yield(key.String()) {
				return
			}
		}
	}
}
