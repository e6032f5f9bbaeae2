package memlog

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Member is one member of a quorum. It is Raft without a clock or a network: the test decides who
// starts an election, which voters it reaches, and which messages arrive.
//
//	leader.Elect(b, c)             // wins a new term if b and c complete a majority
//	leader.Append()                // appends the waiting proposal
//	leader.Replicate(b, all, true) // b stores and acknowledges it, so it is committed
//	leader.Replicate(c, 0, true)   // c learns the leader and the commit index
//	leader.StepDown()              // the leader has lost contact with the majority
//
// A step applies committed entries at once, on the caller's goroutine. One goroutine must take all
// steps. Propose, Leadership and Status may be called from any goroutine.
//
// A proposal waits until the next Append, as it would wait in the library's queue. The term may
// have changed by then, so the proposal's epoch may be stale.
type Member struct {
	cfg    Config
	voters int // the number of voters, including this one
	disk   *Disk
	step   sync.Mutex // held while the state machine is called; before mu

	frontend
	// Guarded by mu, too.
	waiting  *proposal // not appended yet
	inFlight *proposal // appended, not known to be committed

	// Owned by the goroutine that takes the steps.
	leads           bool   // elected in the disk's term, even if its first entry is not yet committed
	first           uint64 // index of its first entry in that term
	commit, applied uint64
	match           map[protocol.NodeID]uint64 // Raft's matchIndex
}

var _ raftlog.Log = (*Member)(nil)

// NewMember returns one member of a quorum. It does nothing before Run.
func NewMember(cfg Config, voters int) *Member {
	if cfg.Disk == nil {
		cfg.Disk = &Disk{}
	}
	return &Member{cfg: cfg, voters: voters, disk: cfg.Disk, frontend: newFrontend()}
}

// Run restores the newest snapshot and blocks until ctx is done or the member fails.
func (m *Member) Run(ctx context.Context) error {
	if err := m.begin(); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-m.dead:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = false
	m.publishLocked(raftlog.Leadership{Epoch: m.cur.Epoch, Leader: protocol.NoNode, Offset: raftlog.Skipped})
	m.settleLocked(&m.inFlight, result{offset: raftlog.Skipped, err: raftlog.ErrUnknownOutcome})
	m.settleLocked(&m.waiting, result{offset: raftlog.Skipped, err: protocol.ErrNotController})
	return m.err
}

func (m *Member) begin() error {
	m.step.Lock()
	defer m.step.Unlock()
	m.mu.Lock()
	ran := m.running || m.err != nil
	m.mu.Unlock()
	if ran {
		return errors.New("memlog: Run on a log that has run")
	}
	index, err := restore(&m.cfg)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commit, m.applied, m.running = index, index, true
	return nil
}

// Propose queues one entry for the next Append; see raftlog.Log.
func (m *Member) Propose(ctx context.Context, epoch protocol.ControllerEpoch, data []byte) (int64, error) {
	if err := m.claim(ctx, data); err != nil {
		return raftlog.Skipped, err
	}
	p := &proposal{entry: raftlog.Entry{Data: bytes.Clone(data)}, done: make(chan result, 1)}
	m.mu.Lock()
	if !m.leadsLocked(epoch) || ctx.Err() != nil {
		m.mu.Unlock()
		return raftlog.Skipped, m.refuse(epoch)
	}
	m.waiting = p
	m.mu.Unlock()
	return p.await(ctx)
}

// Waiting reports whether a proposal is waiting for Append.
func (m *Member) Waiting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waiting != nil
}

// settleLocked completes and clears a proposal, if there is one.
func (m *Member) settleLocked(p **proposal, a result) {
	if *p == nil {
		return
	}
	m.settle(*p, a)
	*p = nil
}

func (m *Member) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failLocked(err)
}

// Status reports only this member.
func (m *Member) Status() raftlog.Status {
	cur, _ := m.Leadership()
	last, _ := m.disk.end()
	now := time.Now().UnixMilli()
	return raftlog.Status{Leadership: cur, LastIndex: last, Voters: []raftlog.Peer{
		{ID: m.cfg.NodeID, AckedIndex: last, LastFetchMs: now, CaughtUpMs: now},
	}}
}

// TakeSnapshot writes a snapshot of what is applied and drops the entries before it.
func (m *Member) TakeSnapshot(ctx context.Context) error {
	m.step.Lock()
	defer m.step.Unlock()
	return takeSnapshot(ctx, &m.cfg, m.applied)
}
