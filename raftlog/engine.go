package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// Engine is a Log over hashicorp/raft.
type Engine struct {
	cfg        Config
	log        zerolog.Logger
	fail       *failure
	logs       *logStore
	stable     *stableStore
	snaps      *snapshotStore
	pins       *pins
	voters     *voters
	own        raft.ServerID // this node's server ID in Raft; changes only between sessions
	store      protocol.UUID // the ID of raft.db
	leadership *leadershipState
	acks       acks
	offsets    offsetIndex
	counts     counts

	lacksPin atomic.Bool   // set if Directory did not know a voter's directory ID
	resigned atomic.Uint64 // the term of the first leadership transfer since this node was removed from the voters

	applied uint64 // the state machine's last entry; carried from one session to the next

	turn    chan struct{} // size 1: a semaphore for the one entry in flight
	session atomic.Pointer[session]
	// obstacle is the reason why Raft has not started, while awaitAdmission waits for the other
	// voters.
	obstacle      atomic.Pointer[error]
	fastElections atomic.Int64 // elections started because the leader's process was gone

	membersChanged wait.Broadcast // notified when this node changes Raft's membership

	mu    sync.Mutex
	state int // engineOpen, engineRunning or engineClosed
}

const (
	engineOpen = iota
	engineRunning
	engineClosed
)

var _ Log = (*Engine)(nil)

// Open opens or creates Raft's store in the metadata log's directory, and checks and repairs it. It
// starts no goroutines; Run does.
func Open(cfg Config) (*Engine, error) {
	cfg.setDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	db, err := cfg.openStore()
	if err != nil {
		return nil, err
	}
	e, err := openOver(cfg, db)
	if err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("%s: %w", cfg.Dir, err)
	}
	return e, nil
}

func openOver(cfg Config, db Store) (*Engine, error) {
	cfg.Logger = cfg.Logger.With().Str("component", "raftlog").Logger()
	e := &Engine{
		cfg:        cfg,
		log:        cfg.Logger,
		fail:       newFailure(),
		leadership: newLeadershipState(),
		voters:     &voters{configured: cfg.Voters, log: cfg.LogVoters},
		turn:       make(chan struct{}, 1),
	}
	e.logs = newLogStore(db, cfg.StoreTimeout, e.fail)
	e.logs.verify, e.logs.log = cfg.Verify, cfg.Logger
	e.logs.replaceable = func() bool {
		s := e.session.Load()
		return s != nil && s.replaceable()
	}
	e.snaps = &snapshotStore{store: cfg.Snapshots, fail: e.fail}
	var err error
	if e.stable, err = openStableStore(e.logs); err != nil {
		return nil, err
	}
	if e.own, err = openServer(&e.cfg, e.logs); err != nil {
		return nil, err
	}
	if e.store, err = openStoreID(e.logs); err != nil {
		return nil, err
	}
	if err := bootstrap(&e.cfg, e.logs, e.stable, e.snaps); err != nil {
		return nil, err
	}
	if err := e.repair(); err != nil {
		return nil, err
	}
	if e.pins, err = openPins(e.logs, slices.Concat(cfg.Voters, e.voters.list())); err != nil {
		return nil, err
	}
	e.pins.respondToInquiry = e.respondToInquiry
	return e, nil
}

func (e *Engine) repair() error {
	repaired, err := repairLog(e.logs, e.snaps)
	if repaired {
		e.log.Warn().Msg("deleted Raft entries that are corrupt or do not connect to the newest snapshot")
	}
	if err != nil {
		return err
	}
	return checkConnected(e.logs, e.snaps)
}

// Run starts Raft. It returns nil after ctx is done, all goroutines have ended and the store is
// closed. It returns an error if the node cannot continue. It may then leave behind a goroutine
// that is blocked in a disk write, and the process must exit. Run may be called only once.
func (e *Engine) Run(ctx context.Context) error {
	e.mu.Lock()
	if e.state != engineOpen {
		e.mu.Unlock()
		return errors.New("raftlog: Run on an engine that has run or is closed")
	}
	e.state = engineRunning
	e.mu.Unlock()
	err := e.awaitAdmission(ctx)
	if err == nil && ctx.Err() == nil {
		err = e.sessions(ctx)
	}
	e.mu.Lock()
	e.state = engineClosed
	e.mu.Unlock()
	if cerr := e.logs.close(); err == nil && cerr != nil {
		err = fmt.Errorf("close %s: %w", sidefile.RaftStore.Name, cerr)
	}
	return err
}

// sessions runs Raft. It restarts Raft if the Raft log conflicts with an installed snapshot, if a
// leadership transfer fails, or if this node's server ID changes.
func (e *Engine) sessions(ctx context.Context) error {
	for {
		err := e.runSession(ctx)
		switch {
		case errors.Is(err, errSnapshotLoop):
			e.log.Warn().Msg("restarting Raft: its log conflicted with an installed snapshot")
		case errors.Is(err, errTransfer):
			e.log.Warn().Err(err).Msg("restarting Raft")
			continue
		case errors.Is(err, errReadmitted):
			e.log.Info().Err(err).Msg("restarting Raft")
			e.own = e.cfg.serverByDirectory()
			if err := storeServer(e.logs, e.own); err != nil {
				return err
			}
			continue
		default:
			return err
		}
		if err := e.repair(); err != nil {
			return err
		}
	}
}

// Close closes an engine that will not be run.
func (e *Engine) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.state != engineOpen {
		return nil
	}
	e.state = engineClosed
	return e.logs.close()
}

// Accept takes over a connection from which exactly Preface has been read. It returns when Raft has
// the connection or it has been refused and closed, after at most prefaceTimeout. Call it on the
// connection's own goroutine.
func (e *Engine) Accept(conn net.Conn) {
	if s := e.session.Load(); s != nil {
		s.streams.take(conn)
		return
	}
	e.acceptInquiry(conn)
}

// Leadership returns the latest state and a channel closed at the next change.
func (e *Engine) Leadership() (Leadership, <-chan struct{}) { return e.leadership.current() }

// Told records the leader that this node, which is not a Raft member, has discovered by fetching as
// an observer. The caller passes NoNode if it knows no leader. This node's own ID counts as NoNode.
func (e *Engine) Told(leader protocol.NodeID, epoch protocol.ControllerEpoch) {
	if leader == e.cfg.NodeID {
		leader = protocol.NoNode
	}
	e.leadership.observe(leader, epoch)
}

// PollWrites returns for how many of its calls a write to Raft's store has been pending, beyond its first half
// second. Meanwhile the node gets no metadata. Only one goroutine may call it.
func (e *Engine) PollWrites() (polls int) { return e.logs.poll() }

// ElectionsByEvidence returns the number of elections that this node has started because the
// leader's process was gone.
func (e *Engine) ElectionsByEvidence() int64 { return e.fastElections.Load() }

// HasLeader reports whether Raft itself knows a leader, in which case this node receives its log
// through Raft.
func (e *Engine) HasLeader() bool {
	// A candidate that has lost an early election follows the winner, and does not forget it when the appends stop.
	// The published leadership can stay, because the winner is still the leader of its epoch.
	s := e.session.Load()
	if s != nil && s.raft.State() == raft.Candidate && time.Since(s.raft.LastContact()) > e.cfg.FetchTimeout {
		return false
	}
	return e.leadership.elected().Leader != protocol.NoNode
}
