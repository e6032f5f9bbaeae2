package raftlog

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// AwaitRunning waits until Raft runs, or has ended.
func (e *Engine) AwaitRunning(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		e.mu.Lock()
		ended := e.state == engineClosed
		e.mu.Unlock()
		if ended || e.session.Load() != nil {
			return
		}
	}
	t.Fatal("Raft does not run")
}

// Depose makes another node the leader of the next term, as a peer's append does.
func (e *Engine) Depose(leader raft.ServerID) {
	s := e.session.Load()
	s.trans.inject(context.Background(), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(leader)},
		Term:      s.raft.CurrentTerm() + 1,
	})
}

// LoseElection starts an election, and sends this node an append of the winner of that term.
func (e *Engine) LoseElection(winner Voter) {
	s := e.session.Load()
	term := s.raft.CurrentTerm() + 1
	e.Lead()
	s.trans.inject(context.Background(), &raft.AppendEntriesRequest{RPCHeader: header(string(winner.peer().server())), Term: term})
}

// Lead makes this node start an election at once.
func (e *Engine) Lead() {
	e.session.Load().trans.inject(context.Background(), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}})
}

// AskForVote sends a voter the two requests of an election in the next term, and returns whether it grants them.
func (e *Engine) AskForVote(t *testing.T, voter Voter) (preVote, vote bool) {
	t.Helper()
	s, to := e.session.Load(), voter.peer().server()
	index, term := lastEntry(s.raft)
	poll := raft.RequestPreVoteRequest{RPCHeader: header(string(s.own)), Term: term + 1, LastLogIndex: index, LastLogTerm: term}
	request := raft.RequestVoteRequest{RPCHeader: poll.RPCHeader, Term: poll.Term, LastLogIndex: index, LastLogTerm: term}
	var polled raft.RequestPreVoteResponse
	var response raft.RequestVoteResponse
	if err := s.trans.RequestPreVote(to, raft.ServerAddress(to), &poll, &polled); err != nil {
		t.Fatal(err)
	}
	if err := s.trans.RequestVote(to, raft.ServerAddress(to), &request, &response); err != nil {
		t.Fatal(err)
	}
	return polled.Granted, response.Granted
}

// TransferTo makes a leader transfer its leadership to a voter, even one that is down.
func (e *Engine) TransferTo(id protocol.NodeID) {
	s := e.session.Load()
	i := slices.IndexFunc(s.servers(), func(m raft.Server) bool { return peerOf(m.ID).Node == id })
	s.transferTo(context.Background(), s.servers()[i])
}

// AwaitReached waits until the detector has reached a leader's listener.
func (e *Engine) AwaitReached(t *testing.T, leader protocol.NodeID) {
	t.Helper()
	d := e.session.Load().detect
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		d.mu.Lock()
		ok := slices.Contains(d.reached, leader)
		d.mu.Unlock()
		if ok {
			return
		}
	}
	t.Fatalf("leader %d is not reached", leader)
}

// OpenWith is like Open, but wraps the Bolt store with f.
func OpenWith(cfg Config, f func(Store) Store) (*Engine, error) {
	cfg.OpenStore = func() (Store, error) {
		db, err := openBolt(cfg.Dir)
		if err != nil {
			return nil, err
		}
		return f(db), nil
	}
	return Open(cfg)
}

// RaftLog is an entry of the library's log.
type RaftLog = raft.Log

// ServerIDForTest is a node's id in Raft.
func ServerIDForTest(id protocol.NodeID) raft.ServerID { return serverID(id) }

// Abort stops an engine as a crash does, without a leadership transfer or a wait for the entry in
// flight.
func (e *Engine) Abort(err error) { e.fail.set(err) }

// NoCommitTimeout makes the library send the commit index only with the next entry.
func NoCommitTimeout(cfg *Config) { cfg.commitTimeout = time.Hour }

// LongRankPause gives voters of lower rank ample time for their elections.
func LongRankPause(cfg *Config) { cfg.rankPause = 5 * time.Second }

// Prefill creates a store with the given term and entries.
func Prefill(cfg Config, term uint64, entries []*RaftLog) error {
	cfg.setDefaults()
	db, err := openBolt(cfg.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	if err := db.Set([]byte(keyIdentity), []byte(cfg.identity())); err != nil {
		return err
	}
	if err := db.SetUint64([]byte(keyCurrentTerm), term); err != nil {
		return err
	}
	return db.StoreLogs(entries)
}

// Members returns the encoded membership, as in a snapshot or a log's first entry.
func Members(cfg Config) []byte { return raft.EncodeConfiguration(cfg.membership()) }

// LogMembership is the type of a membership entry.
const LogMembership = raft.LogConfiguration

// Holds reports whether the store has an entry at index.
func (e *Engine) Holds(index uint64) bool { return e.logs.db.GetLog(index, new(raft.Log)) == nil }

// RestartRaft ends the session, as a failed transfer of the leadership does.
func (e *Engine) RestartRaft() { e.session.Load().restart <- errTransfer }
