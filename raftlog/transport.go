package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

// transport wraps the library's network transport.
//
//   - Heartbeats go through the main loop like every other RPC. The library's fast path handles
//     them on the connection's goroutine. A heartbeat with a newer term can then change the term
//     just before the main loop stamps entries with it, which gives one term two leaders (#695).
//     The Transport interface allows ignoring that handler. The price is that a heartbeat waits
//     for a follower's fsync, so the leader's lease must be longer than an fsync.
//   - Raft receives its RPCs from the transport's own channel, so the engine can inject some. A
//     lone voter sends itself a TimeoutNow and leads at once.
//   - A vote request is retried on a new connection if the pooled one was closed.
//   - A failed call that carries entries returns only when the peer is back. Otherwise the library
//     could still be in a backoff of up to 10 s at that time.
//   - A member learns of its removal only once that is committed, and cannot depose the leader
//     afterwards.
//   - A new voter with a longer log can get the vote of a node that has missed its promotion.
//   - Incoming requests are screened for data that would make the library panic.
//   - Each peer's acknowledgements are recorded, because the library does not expose them.
type transport struct {
	*raft.NetworkTransport
	streams *streams
	rpcs    chan raft.RPC // unbuffered: the main loop receives each RPC itself
	closed  chan struct{}
	once    sync.Once
	acks    *acks
	verify  verifier
	guard   *divergenceGuard          // may be nil
	acked   func(raft.ServerID)       // called after each acknowledgement; may be nil
	raft    atomic.Pointer[raft.Raft] // set once the library has started

	polled  func(*raft.RequestPreVoteRequest) bool // responds to the polls of silence.go; may be nil
	blocked atomic.Bool                            // an RPC of a leader waits for the main loop

	silenced atomic.Uint64 // a term in which this node sends no more appends; see resignWhenStalled
	peers    peerLog
}

var errResigned = errors.New("this node has resigned")

// errRemovedPeer replaces a removed member's response with a later term. The library makes a last
// attempt to replicate to such a member, and would step down for a term that no voter has.
var errRemovedPeer = errors.New("the peer is no longer a member")

// maxPool is how many idle connections to a peer are kept.
const maxPool = 3

func newTransport(s *streams, timeout time.Duration, log zerolog.Logger, acks *acks) *transport {
	t := &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  s,
			MaxPool: maxPool,
			// Pipelining can deadlock permanently with one follower (#612), and gains nothing when
			// round trips are short (#541).
			MaxRPCsInFlight: 1,
			Timeout:         timeout,
			Logger:          newRaftLogger(log),
		}),
		streams: s,
		rpcs:    make(chan raft.RPC),
		closed:  make(chan struct{}),
		acks:    acks,
	}
	t.peers = peerLog{log: log, isVoter: t.isVoter, lost: make(map[raft.ServerID]loss)}
	return t
}

// forward carries RPCs from the network to Raft's main loop until Close.
func (t *transport) forward() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			err := screen(rpc.Command)
			if err == nil {
				err = t.requireMembership(rpc.Command)
			}
			if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && err == nil {
				err = t.admit(req)
			}
			if err != nil {
				rpc.Respond(nil, err)
				continue
			}
			if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				t.peers.note(raft.ServerID(req.ID), nil) // a follower makes no call that could show this
				if t.guarded(rpc, req) {
					continue
				}
			}
			if req, ok := rpc.Command.(*raft.RequestPreVoteRequest); ok && req.Term == 0 {
				rpc.Respond(&raft.RequestPreVoteResponse{Granted: t.polled != nil && t.polled(req)}, nil)
				continue
			}
			switch req := rpc.Command.(type) {
			case *raft.RequestVoteRequest:
				t.vouchFor(&req.RPCHeader, req.LastLogIndex, req.LastLogTerm)
			case *raft.RequestPreVoteRequest:
				t.vouchFor(&req.RPCHeader, req.LastLogIndex, req.LastLogTerm)
			}
			_, appends := rpc.Command.(*raft.AppendEntriesRequest)
			t.blocked.Store(appends)
			select {
			case t.rpcs <- rpc:
				t.blocked.Store(false)
			case <-t.closed:
				return
			}
		case <-t.closed:
			return
		}
	}
}

// guarded reports whether the divergence guard has responded to an append in place of Raft.
func (t *transport) guarded(rpc raft.RPC, req *raft.AppendEntriesRequest) bool {
	r := t.raft.Load()
	if t.guard == nil || r == nil || len(req.Entries) == 0 {
		return false
	}
	if err := t.guard.check(r, req); err != nil {
		rpc.Respond(nil, err)
		return true
	}
	rejection := t.guard.askToRepeat(r, req)
	if rejection != nil {
		rpc.Respond(rejection, nil)
	}
	return rejection != nil
}

// admit verifies the entries of a received append before they are stored.
func (t *transport) admit(req *raft.AppendEntriesRequest) error {
	for i, e := range req.Entries {
		index := req.PrevLogEntry + 1 + uint64(i)
		if err := t.verify.check(index, e); err != nil {
			t.streams.log.Error().Err(err).Int32("leader", int32(nodeOf(raft.ServerID(req.ID)))).Uint64("index", index).
				Msg("rejected a corrupt Raft entry; check the disk of the active controller")
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	limitCommit(req)
	return nil
}

// limitCommit lowers the commit index to the last entry that the request proves to
// match. The library would commit up to the end of the follower's log, which may hold
// entries of a deposed leader.
func limitCommit(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
}

// limitBytes cuts a request to appendBytesMax. The library continues after the last
// entry that is left in it.
func limitBytes(req *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range req.Entries {
		if size += len(e.Data); size > appendBytesMax && i > 0 {
			req.Entries = req.Entries[:i]
			limitCommit(req)
			return
		}
	}
}

// requireMembership refuses to vote while this node knows no members. It is not yet a member, and
// the library would vote for any candidate.
func (t *transport) requireMembership(cmd any) error {
	switch cmd.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest, *raft.TimeoutNowRequest:
		if r := t.raft.Load(); r != nil && len(r.GetConfiguration().Configuration().Servers) == 0 {
			return errors.New("this node has no vote yet")
		}
	}
	return nil
}

// vouchFor lets a non-voter pass for a voter if its log is ahead of this node's, which may lack its promotion. The library
// would refuse the vote. If the other voters' logs are behind too, a majority could then never elect a leader. The library
// looks up the header's ID, but records the vote for the header's address.
//
// A candidate that is no member at all stays refused. It may have the history from before a recovery or a restore.
func (t *transport) vouchFor(candidate *raft.RPCHeader, lastIndex, lastTerm uint64) {
	if member, found := t.member(raft.ServerID(candidate.ID)); !found || member.Suffrage == raft.Voter {
		return
	}
	r := t.raft.Load()
	if compareLogs(r, lastIndex, lastTerm) >= 0 {
		return
	}
	for _, member := range r.GetConfiguration().Configuration().Servers {
		if member.Suffrage == raft.Voter {
			candidate.ID = []byte(member.ID)
		}
	}
}

// inject passes a locally created RPC to Raft, and discards the response. It reports whether
// the main loop has received the RPC, which it never does after a fatal error.
func (t *transport) inject(ctx context.Context, cmd any) bool {
	select {
	case t.rpcs <- raft.RPC{Command: cmd, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	case <-t.closed:
	case <-ctx.Done():
	}
	return false
}

func (t *transport) lastIndex() uint64 {
	if r := t.raft.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}

// Consumer returns the channel from which Raft receives RPCs.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// SetHeartbeatHandler ignores the fast path; see transport.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries sends entries or a heartbeat. A heartbeat's response acknowledges no entries.
func (t *transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if req.Term != 0 && req.Term == t.silenced.Load() {
		return errResigned
	}
	limitBytes(req)
	if err := t.holdRemoval(id, req); err != nil {
		return err
	}
	sent, last, questions := time.Now(), t.lastIndex(), t.acks.questions.Load()
	if err := t.noted(id, t.counted(t.NetworkTransport.AppendEntries(id, target, req, resp))); err != nil {
		if !heartbeat(req) {
			t.awaitResponse(id, req.Term, t.leads)
		}
		return err
	}
	if resp.Term > req.Term && t.isRemoved(id) {
		return errRemovedPeer
	}
	var index uint64
	if resp.Success {
		t.acks.noteAnswer(id, req.Term, questions)
		index = req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			index = req.Entries[n-1].Index
		}
	}
	t.acks.note(id, req.Term, index, sent, last)
	if t.acked != nil && index > 0 {
		t.acked(id)
	}
	return nil
}

// noted passes on the result of a call, and logs if it shows that the peer is lost or back.
func (t *transport) noted(id raft.ServerID, err error) error {
	select {
	case <-t.closed: // this node closed the connection
	default:
		t.peers.note(id, err)
	}
	return err
}

// heartbeat reports whether req is one of the library's heartbeats, which have no entries and no
// log position.
func heartbeat(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && req.LeaderCommitIndex == 0
}

// awaitPause is the polling interval of awaitResponse.
const awaitPause = 50 * time.Millisecond

// awaitResponse delays the return of a failed call until the peer responds to another call, or this
// node no longer leads it in this term. The library backs off for longer after each failure, up to
// 10 s. Its heartbeats count their failures separately, and are sent at least twice a second.
func (t *transport) awaitResponse(id raft.ServerID, term uint64, leads func(raft.ServerID, uint64) bool) {
	failed := time.Now()
	ticker := time.NewTicker(awaitPause)
	defer ticker.Stop()
	for leads(id, term) && !t.acks.in(id, term).contact.After(failed) {
		select {
		case <-ticker.C:
		case <-t.closed:
			return
		}
	}
}

// leads reports whether this node leads term and the peer is a member.
func (t *transport) leads(id raft.ServerID, term uint64) bool {
	r := t.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && !t.isRemoved(id)
}

// member looks a peer up in this node's latest membership. Until that is known, every peer counts as a voter.
func (t *transport) member(id raft.ServerID) (member raft.Server, found bool) {
	r := t.raft.Load()
	if r == nil {
		return raft.Server{ID: id, Suffrage: raft.Voter}, true
	}
	return findMember(r.GetConfiguration().Configuration().Servers, id)
}

func (t *transport) isVoter(id raft.ServerID) bool {
	member, found := t.member(id)
	return found && member.Suffrage == raft.Voter
}

func (t *transport) isRemoved(id raft.ServerID) bool {
	_, found := t.member(id)
	return !found
}

// RequestVote retries if a pooled connection was closed by a restart of the peer. The library would
// retry only after an election timeout.
func (t *transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.noted(id, retryStaleConns(func() error { return t.counted(t.NetworkTransport.RequestVote(id, target, req, resp)) }))
}

// RequestPreVote retries as RequestVote does.
func (t *transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.noted(id, retryStaleConns(func() error { return t.counted(t.NetworkTransport.RequestPreVote(id, target, req, resp)) }))
}

// retryStaleConns makes a call, and retries it once for each pooled connection that may have been
// closed. The call must be idempotent.
func retryStaleConns(call func() error) error {
	for range maxPool {
		err := call()
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			return err
		}
	}
	return call()
}

// InstallSnapshot sends a snapshot. A successful response acknowledges all entries in it.
func (t *transport) InstallSnapshot(
	id raft.ServerID,
	target raft.ServerAddress,
	req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	sent, last := time.Now(), t.lastIndex()
	if err := t.counted(t.NetworkTransport.InstallSnapshot(id, target, req, resp, data)); err != nil {
		t.awaitResponse(id, req.Term, t.leads)
		return err
	}
	if resp.Term > req.Term && t.isRemoved(id) {
		return errRemovedPeer
	}
	var index uint64
	if resp.Success {
		index = req.LastLogIndex
	}
	t.acks.note(id, req.Term, index, sent, last)
	return nil
}

// Close closes all connections, fails their RPCs, and stops forward.
func (t *transport) Close() error {
	t.once.Do(func() { close(t.closed) })
	err := t.NetworkTransport.Close() // closes the streams
	t.CloseStreams()                  // empties the pool
	return err
}

// screen refuses requests that klamm never sends and that would make the library panic: entries of
// unknown types, and memberships that cannot be decoded.
func screen(cmd any) error {
	switch req := cmd.(type) {
	case *raft.AppendEntriesRequest:
		for i, e := range req.Entries {
			if e == nil {
				return fmt.Errorf("entry %d of %d is missing", i, len(req.Entries))
			}
			switch e.Type {
			case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
			case raft.LogConfiguration:
				if _, err := decodeConfiguration(e.Data); err != nil {
					return fmt.Errorf("entry %d: %w", e.Index, err)
				}
			default:
				return fmt.Errorf("entry %d has unknown type %d", e.Index, e.Type)
			}
		}
	case *raft.InstallSnapshotRequest:
		if req.SnapshotVersion != raft.SnapshotVersionMax {
			return fmt.Errorf("unknown snapshot version %d", req.SnapshotVersion)
		}
		if _, err := decodeConfiguration(req.Configuration); err != nil {
			return err
		}
	}
	return nil
}

// decodeConfiguration is like raft.DecodeConfiguration, but returns an error instead of panicking.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("undecodable Raft membership of %d bytes: %v", len(b), r)
		}
	}()
	return raft.DecodeConfiguration(b), nil
}
