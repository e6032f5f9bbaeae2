package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Members is Raft's membership, which follows the voters of the log: a
// raftlog.Engine.
type Members interface {
	// Invite replicates to a node that is about to become a voter, until Uninvite.
	Invite(raftlog.Voter)
	Uninvite(raftlog.Voter)
	// Member returns a node's status in Raft. The channel is closed at the next change.
	Member(raftlog.Voter) (raftlog.Membership, <-chan struct{})
	// Settled reports whether Raft's members match the voters in the log, and are committed.
	Settled() bool
	// Directory returns the directory ID with which a voter of a static quorum has been seen.
	Directory(protocol.NodeID) (protocol.UUID, bool)
}

// Voters holds what the controller needs to change the voters of a running quorum (KIP-853).
type Voters struct {
	// Quorum returns the current voters in the log.
	Quorum  func() snapshot.Quorum
	Members Members
	// Listener is the name of the listener on which controllers reach each other.
	Listener string
	// Supports asks a controller which levels of kraft.version it supports. It fails with
	// INVALID_REQUEST if the controller lacks another feature that a voter needs.
	Supports func(ctx context.Context, endpoint string) (low, high int16, err error)
	// Static are the voters of a static quorum.
	Static []raftlog.Voter

	changing sync.Mutex // one change at a time
}

// recorded returns the IDs of the voters in the log, which are none in a static quorum.
func (v *Voters) recorded() (ids []protocol.NodeID) {
	if q := v.Quorum(); q.Voters != nil {
		for _, voter := range q.Voters.Voters {
			ids = append(ids, voter.ID)
		}
	}
	return ids
}

// membersPause is the interval at which awaitMembers polls.
const membersPause = 20 * time.Millisecond

var errChanging = protocol.Errorf(protocol.ErrRequestTimedOut, "Request timed out waiting for leader to handle previous voter change request")

// beginVoterChange admits one change, once ready shows that the previous one is out of its way.
func (c *Controller) beginVoterChange(ctx context.Context, ready func() bool) error {
	v := c.cfg.Voters
	if !v.changing.TryLock() {
		return errChanging
	}
	if v.Quorum().Version == 0 {
		return nil
	}
	err := c.awaitAsLeader(ctx, errChanging, func() (bool, <-chan struct{}) { return ready(), nil })
	if err != nil {
		v.changing.Unlock()
	}
	return err
}

// awaitAsLeader waits until ok returns true. It fails if this node stops leading first, and with
// timeout if ctx is done first.
func (c *Controller) awaitAsLeader(ctx context.Context, timeout error, ok func() (bool, <-chan struct{})) (err error) {
	if !awaitMembers(ctx, func() (bool, <-chan struct{}) {
		done, changed := ok()
		if !done && !c.leads() {
			err = protocol.ErrNotController
		}
		return done || err != nil, changed
	}) {
		return timeout
	}
	return err
}

// awaitSettled waits until Raft's members have followed a committed change of one voter. Until then
// the quorum may need a removed voter, and cannot rely on an added one.
func (c *Controller) awaitSettled(ctx context.Context, voter raftlog.Voter) error {
	members := c.cfg.Voters.Members
	timeout := protocol.Errorf(protocol.ErrRequestTimedOut,
		"The change of %s is recorded, but is not in effect yet. Keep all controllers running, and repeat the request", decide.ReplicaKey(voter.ID, voter.DirectoryID))
	return c.awaitAsLeader(ctx, timeout, func() (bool, <-chan struct{}) {
		_, changed := members.Member(voter)
		return members.Settled(), changed
	})
}

// awaitMembers waits until ok returns true. It returns false if ctx is done first.
func awaitMembers(ctx context.Context, ok func() (bool, <-chan struct{})) bool {
	for {
		done, changed := ok()
		if done {
			return true
		}
		if !wait.ReceiveWithin(ctx, changed, membersPause) && ctx.Err() != nil {
			return false
		}
	}
}

// RaftVoter converts a voter for Raft. It uses the voter's first endpoint with one of the given
// listener names, or else its first endpoint. ok is false if it has none.
func RaftVoter(v record.Voter, listeners ...string) (_ raftlog.Voter, ok bool) {
	if len(v.Endpoints) == 0 {
		return raftlog.Voter{}, false
	}
	at := slices.IndexFunc(v.Endpoints, func(e record.VoterEndpoint) bool { return slices.Contains(listeners, e.Name) })
	return raftlog.Voter{ID: v.ID, DirectoryID: v.DirectoryID, Endpoint: v.Endpoints[max(at, 0)].Address()}, true
}

// AddVoter promotes an observer to voter. Raft replicates to it as a non-voter until it has caught
// up, then the log lists it, and then it votes. caughtUp reports whether the observer is following
// the log. AddVoter succeeds only once the promotion in Raft is committed.
func (c *Controller) AddVoter(ctx context.Context, added record.Voter, by string, caughtUp func() bool) error {
	v := c.cfg.Voters
	if v == nil {
		_, err := decide.AddVoter(nil, 0, added)
		return err
	}
	if err := checkEndpoints(added); err != nil {
		return err
	}
	key := decide.ReplicaKey(added.ID, added.DirectoryID)
	if err := c.beginVoterChange(ctx, v.Members.Settled); err != nil {
		return err
	}
	defer v.changing.Unlock()
	quorum := v.Quorum()
	if _, err := decide.AddVoter(quorum.Voters, quorum.Version, added); err != nil {
		return err
	}
	lagging := protocol.Errorf(protocol.ErrRequestTimedOut, "Aborted add voter operation for %s since it is lagging behind", key)
	follows, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	if !awaitMembers(follows, func() (bool, <-chan struct{}) { return caughtUp(), nil }) {
		return lagging
	}
	invited, ok := RaftVoter(added, v.Listener)
	if !ok {
		return protocol.Errorf(protocol.ErrInvalidRequest, "%s has no listeners", key)
	}
	c.logger.Info().Str("voter", key).Str("endpoint", invited.Endpoint).Msg("adding a voter: replicating as a non-voter until caught up")
	v.Members.Invite(invited)
	defer v.Members.Uninvite(invited)
	if err := c.awaitAsLeader(ctx, lagging, func() (bool, <-chan struct{}) {
		m, changed := v.Members.Member(invited)
		return m.Member && m.CaughtUp, changed
	}); err != nil {
		return err
	}
	low, high, err := v.Supports(ctx, invited.Endpoint)
	switch {
	case errors.Is(err, protocol.ErrInvalidRequest):
		return err
	case err != nil:
		c.logger.Warn().Err(err).Str("voter", key).Str("endpoint", invited.Endpoint).Msg("the controller being added as a voter is not responding")
		return protocol.Errorf(protocol.ErrRequestTimedOut, "New voter %s is not ready to receive requests", key)
	case quorum.Version < low || quorum.Version > high:
		return protocol.Errorf(protocol.ErrInvalidRequest,
			"Aborted add voter operation for %s since the kraft.version range (min: %d, max: %d) doesn't support the finalized version %d", key, low, high, quorum.Version)
	}
	added.MinKRaft, added.MaxKRaft = low, high
	if err := c.writeVoters(ctx, "AddRaftVoter", by, func(img *metadata.Image, q snapshot.Quorum) (*record.Voters, error) {
		if err := decide.CheckVoterFeatures(img, added.ID); err != nil {
			return nil, err
		}
		return decide.AddVoter(q.Voters, q.Version, added)
	}); err != nil {
		return err
	}
	c.logger.Info().Str("voter", key).Msg("added a voter")
	return c.awaitSettled(ctx, invited)
}

// leads reports whether this node leads the log.
func (c *Controller) leads() bool { return c.log.Status().Leadership.Leading }

// followTimeout is how long to wait for a fetch from a controller that is to become a voter. After
// an election, the new leader has not yet seen any observers.
const followTimeout = 3 * time.Second

// RemoveVoter removes a voter. Once it has succeeded, the quorum does not need that node. If the
// voter is this node, RemoveVoter hands over the leadership and returns protocol.ErrNotController,
// so that the client repeats the request at the new leader.
func (c *Controller) RemoveVoter(ctx context.Context, id protocol.NodeID, directory protocol.UUID, by string) error {
	v := c.cfg.Voters
	if v == nil {
		_, err := decide.RemoveVoter(nil, 0, id, directory)
		return err
	}
	removed := raftlog.Voter{ID: id, DirectoryID: directory}
	// A node that stopped before its promotion keeps Raft from settling until it is removed.
	if err := c.beginVoterChange(ctx, func() bool { return v.Members.Settled() || v.awaitsPromotion(removed) }); err != nil {
		return err
	}
	defer v.changing.Unlock()
	remove := func(_ *metadata.Image, q snapshot.Quorum) (*record.Voters, error) {
		return decide.RemoveVoter(q.Voters, q.Version, id, directory)
	}
	left, err := remove(nil, v.Quorum())
	if err == nil {
		err = c.awaitMajority(ctx, left, decide.ReplicaKey(id, directory))
	}
	if err == nil && id == c.cfg.Env.NodeID {
		err = c.handOver(ctx)
	}
	if err == nil {
		err = c.writeVoters(ctx, "RemoveRaftVoter", by, remove)
	}
	if err != nil {
		return err
	}
	c.logger.Info().Str("voter", decide.ReplicaKey(id, directory)).Msg("removed a voter")
	return c.awaitSettled(ctx, removed)
}

// awaitsPromotion reports whether the log lists a voter that has no vote in Raft.
func (v *Voters) awaitsPromotion(voter raftlog.Voter) bool {
	recorded := v.Quorum().Voters
	m, _ := v.Members.Member(voter)
	return !m.Votes && recorded != nil && slices.ContainsFunc(recorded.Voters, func(r record.Voter) bool {
		return r.ID == voter.ID && r.DirectoryID == voter.DirectoryID
	})
}

// Resigner is a Members that can transfer the leadership. With it, the active controller hands over
// before it is removed from the voters. A wrapper of Members must implement it too.
type Resigner interface{ Resign() }

var _ Resigner = (*raftlog.Engine)(nil)

// handOver makes another voter the leader before this one is removed, and then returns
// protocol.ErrNotController. Only the leader that changes Raft's members learns when that is
// committed, and a leader cannot safely take itself out of them. Kafka's leader removes itself.
func (c *Controller) handOver(ctx context.Context) error {
	members, ok := c.cfg.Voters.Members.(Resigner)
	if !ok {
		return nil
	}
	timeout := protocol.Errorf(protocol.ErrRequestTimedOut, "No other voter has caught up to replace the active controller, so it was not removed")
	return c.awaitAsLeader(ctx, timeout, func() (bool, <-chan struct{}) {
		members.Resign() // it has no effect while no other voter has the whole log
		return false, nil
	})
}

// majorityTimeout is how long the voters have to show that they are alive.
const majorityTimeout = 2 * time.Second

// awaitMajority waits for new responses from a majority of the given voters. Without one, the
// quorum could commit nothing more. Kafka writes such a voter set and then hangs, because it is
// never committed.
func (c *Controller) awaitMajority(ctx context.Context, voters *record.Voters, gone string) error {
	ctx, cancel := context.WithTimeout(ctx, majorityTimeout)
	defer cancel()
	// The times are by the wall clock, which may step, so only a change of one proves a response.
	before := make(map[protocol.NodeID]int64)
	for _, p := range c.log.Status().Voters {
		before[p.ID] = p.LastFetchMs
	}
	var live int
	err := c.awaitAsLeader(ctx, protocol.ErrRequestTimedOut, func() (bool, <-chan struct{}) {
		live = 0
		for _, p := range c.log.Status().Voters {
			stays := slices.ContainsFunc(voters.Voters, func(v record.Voter) bool { return v.ID == p.ID })
			if stays && p.LastFetchMs >= 0 && p.LastFetchMs != before[p.ID] {
				live++
			}
		}
		return live > len(voters.Voters)/2, nil
	})
	if errors.Is(err, protocol.ErrRequestTimedOut) {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Without %s only %d of %d voters are reachable, which is not a majority. Remove the unreachable voters first",
			gone, live, len(voters.Voters))
	}
	return err
}

// UpdateVoter records a voter's update of its own entry.
func (c *Controller) UpdateVoter(ctx context.Context, updated record.Voter) error {
	v := c.cfg.Voters
	if v == nil {
		return protocol.ErrUnsupportedVersion
	}
	if err := checkEndpoints(updated); err != nil {
		return err
	}
	if !v.changing.TryLock() {
		return protocol.ErrRequestTimedOut
	}
	defer v.changing.Unlock()
	return c.writeVoters(ctx, "UpdateRaftVoter", "", func(_ *metadata.Image, q snapshot.Quorum) (*record.Voters, error) {
		return decide.UpdateVoter(q.Voters, q.Version, updated)
	})
}

// writeVoters commits the voters that change derives from those in the log.
func (c *Controller) writeVoters(
	ctx context.Context, name, by string, change func(*metadata.Image, snapshot.Quorum) (*record.Voters, error),
) error {
	deadline, _ := ctx.Deadline()
	p := newPending(nil, name, by, deadline, func(a *activeState, _ *struct{}) (decision, error) {
		voters, err := change(a.pending, c.cfg.Voters.Quorum())
		if err != nil {
			return decision{}, err
		}
		return decision{control: []record.Control{voters}}, nil
	})
	p.op.atomic = true // makes Wait allow extra time for the commit
	c.submit(p.op)
	_, err := p.Wait(ctx)
	return err
}

// dynamic returns the records that make a static quorum dynamic: kraft.version, and the voters with
// the directory IDs that they have been seen with.
func (v *Voters) dynamic(img *metadata.Image) ([]record.Control, error) {
	if v == nil || len(v.Static) == 0 {
		return nil, errors.New("this controller cannot change its voters")
	}
	var voters record.Voters
	for _, s := range v.Static {
		directory, ok := v.Members.Directory(s.ID)
		if !ok {
			return nil, fmt.Errorf("voter %d has not been seen yet, so its directory is not known", s.ID)
		}
		voter := record.Voter{ID: s.ID, DirectoryID: directory, MaxKRaft: 1}
		if known, ok := img.Controller(s.ID); ok {
			for _, e := range known.Endpoints {
				if dial.IsWildcard(e.Host) { // registered by an older version
					voter.Endpoints = nil
					break
				}
				voter.Endpoints = append(voter.Endpoints, record.VoterEndpoint{Name: e.Name, Host: e.Host, Port: e.Port})
			}
		}
		if len(voter.Endpoints) == 0 {
			host, port, err := protocol.SplitAddress(s.Endpoint)
			if err != nil {
				return nil, fmt.Errorf("voter %d at %q: %w", s.ID, s.Endpoint, err)
			}
			voter.Endpoints = []record.VoterEndpoint{{Name: v.Listener, Host: host, Port: port}}
		}
		voters.Voters = append(voters.Voters, voter)
	}
	return []record.Control{&record.KRaftVersion{Version: 1}, &voters}, nil
}

// checkEndpoints refuses a wildcard address, at which each node would dial itself.
func checkEndpoints(v record.Voter) error {
	for _, e := range v.Endpoints {
		if dial.IsWildcard(e.Host) {
			return protocol.Errorf(protocol.ErrInvalidRequest,
				"Voter %d has the wildcard address %s. Add its controller listener to advertised.listeners.", v.ID, e.Address())
		}
	}
	return nil
}
