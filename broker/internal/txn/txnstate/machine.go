package txnstate

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Config is what a machine is made from.
type Config struct {
	// Expiration is how long an unused ID is kept (transactional.id.expiration.ms), and
	// ExpirationCheck how often expired ones are removed.
	Expiration, ExpirationCheck time.Duration
	// CompletionWait is how long a request waits for the previous transaction to complete
	// before it gets CONCURRENT_TRANSACTIONS.
	CompletionWait time.Duration
	Memory         *statelimit.Memory

	// Partition is the machine's partition of __transaction_state.
	Partition int32
	// Image returns metadata that is at least as new as the shard. Default: none.
	Image func() *metadata.Image
	// Level returns the cluster's transaction.version.
	Level func() int16
	// NextProducerID returns an unused producer ID, if one is available without waiting.
	NextProducerID func() (int64, bool)
	// WriteMarkers is called once a decision is committed. It must not block, and it
	// eventually tells the shard MarkersWritten.
	WriteMarkers func(coordinator.Shard, Markers)
}

// Machine holds the transactional IDs of one partition. It implements coordinator.Machine.
type Machine struct {
	cfg          Config
	log          zerolog.Logger
	transactions map[string]*transaction
	undecodable  map[string]bool
	stored       map[string]*storedID // nil once loaded
	// waiting holds the requests for IDs in a Prepare state, in the order of arrival.
	waiting map[string][]request
	// completing holds the IDs whose Complete record must be appended again.
	completing map[string]struct{}
}

// request is an event and who gets its reply.
type request struct {
	to    coordinator.Token
	event transition
}

// transition is an event that may change one transactional ID.
type transition interface {
	id() string
	apply(t *turn, to coordinator.Token)
}

// NewMachine returns a machine without transactional IDs.
func NewMachine(cfg Config, log zerolog.Logger) *Machine {
	if cfg.Image == nil {
		cfg.Image = metadata.Empty
	}
	return &Machine{
		cfg: cfg, log: log, transactions: make(map[string]*transaction), undecodable: make(map[string]bool),
		stored:  make(map[string]*storedID),
		waiting: make(map[string][]request), completing: make(map[string]struct{}),
	}
}

// Loaded implements coordinator.Machine. It resumes the open transactions.
func (m *Machine) Loaded(now time.Time) coordinator.Outcome {
	m.decodeStored()
	out := coordinator.Outcome{Timers: []coordinator.Timer{m.expiryTimer()}}
	var decided []Markers
	for _, id := range m.sortedIDs(func(x *transaction) bool { return x.state.Open() }) {
		if x := m.transactions[id]; x.state == Ongoing {
			out.Timers = append(out.Timers, x.timeoutTimer(id, now))
		} else {
			decided = append(decided, x.markers(id))
		}
	}
	if len(decided) > 0 {
		out.AfterCommit = m.writeMarkers(decided...)
	}
	return out
}

func (m *Machine) writeMarkers(all ...Markers) func(coordinator.Shard) {
	write := m.cfg.WriteMarkers
	return func(shard coordinator.Shard) {
		for _, markers := range all {
			write(shard, markers)
		}
	}
}

func (m *Machine) sortedIDs(match func(*transaction) bool) []string {
	var ids []string
	for id, x := range m.transactions {
		if match(x) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Handle implements coordinator.Machine.
func (m *Machine) Handle(now time.Time, to coordinator.Token, event any) coordinator.Outcome {
	switch e := event.(type) {
	case transition:
		t := m.begin(now, e.id())
		e.apply(t, to)
		return t.finish()
	case InitFailed:
		if x := m.transactions[e.TransactionalID]; x != nil && x.attempt == e.Attempt {
			x.unissued = true
		}
		return immediate(coordinator.Reply{To: to})
	case Describe:
		return coordinator.Outcome{Replies: []coordinator.Reply{m.describe(to, e.TransactionalID)}}
	case List:
		return coordinator.Outcome{Replies: []coordinator.Reply{{To: to, Answer: m.list(e.Match)}}}
	case ListCommitting:
		return coordinator.Outcome{Replies: []coordinator.Reply{{To: to, Answer: m.committing()}}}
	case Count:
		return immediate(coordinator.Reply{To: to, Answer: m.count()})
	case ListIdle:
		return immediate(coordinator.Reply{To: to, Answer: m.listIdle()})
	case Evict:
		return m.tombstones(e).And(immediate(coordinator.Reply{To: to}))
	case expiryCheck:
		return m.expire(now)
	}
	panic(fmt.Sprintf("txnstate: unknown event %T", event))
}

func immediate(reply coordinator.Reply) coordinator.Outcome {
	reply.Immediate = true
	return coordinator.Outcome{Replies: []coordinator.Reply{reply}}
}

func (m *Machine) describe(to coordinator.Token, id string) coordinator.Reply {
	switch x := m.transactions[id]; {
	case x != nil:
		return coordinator.Reply{To: to, Answer: x.describe(id)}
	case m.undecodable[id]:
		return coordinator.Reply{To: to, Err: errUndecodable}
	}
	return coordinator.Reply{To: to, Err: protocol.ErrTransactionalIDNotFound}
}

func (m *Machine) list(match func(*Description) bool) []Description {
	var found []Description
	var d Description
	for id, x := range m.transactions {
		if d = x.describe(id); match(&d) {
			found = append(found, d)
		}
	}
	return found
}

func (m *Machine) committing() (producers []int64) {
	for _, x := range m.transactions {
		if x.state == PrepareCommit {
			producers = append(producers, x.producer.ID)
		}
	}
	return producers
}

func (m *Machine) count() Census {
	c := Census{ByState: make(map[State]int), CompletionRetries: len(m.completing)}
	for _, x := range m.transactions {
		c.ByState[x.state]++
	}
	return c
}

func (m *Machine) expiryTimer() coordinator.Timer {
	return coordinator.Timer{Key: "expiry", After: m.cfg.ExpirationCheck, Event: expiryCheck{}}
}

// expire writes tombstones for the IDs that have been unused for too long. Replay removes them.
func (m *Machine) expire(now time.Time) coordinator.Outcome {
	unusedSince := now.Add(-m.cfg.Expiration).UnixMilli()
	out := m.tombstones(Evict{EmptyMs: unusedSince, CompleteMs: unusedSince})
	out.Timers = []coordinator.Timer{m.expiryTimer()}
	if len(out.Records) > 0 {
		m.log.Info().Int("transactional_ids", len(out.Records)).Msg("removing expired transactional IDs")
	}
	return out
}

var _ coordinator.KeyLister = (*Machine)(nil)

// StoredKeys implements coordinator.KeyLister.
func (m *Machine) StoredKeys() iter.Seq[string] { return maps.Keys(m.transactions) }
