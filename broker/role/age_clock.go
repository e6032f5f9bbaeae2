package role

import (
	"context"
	"slices"

	"github.com/klamm/klamm/broker/internal/ageclock"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
)

// newAgeClock returns the clock by which this broker deletes records.
func (r *role) newAgeClock() *ageclock.Clock {
	interval := min(r.Config.Storage.RetentionInterval, r.Config.Groups.OffsetsCheckInterval, r.Config.Dynamic.Cleaner.Backoff)
	if r.Config.Remote.Enabled {
		interval = min(interval, r.Config.Remote.TaskInterval)
	}
	dialBroker := r.peerDialer("clock", client.Config{})
	dialVoter := r.Quorum.Connector(client.Config{ClientID: r.BrokerClientID() + "-clock"})
	return ageclock.New(ageclock.Config{
		Node: r.Config.Node.ID, Interval: interval, Now: r.Now, Metadata: r.broker.Applied(), Voters: r.voters,
		FS: r.FS, Dir: r.Config.Dirs.Metadata,
		Dial: func(ctx context.Context, peer ageclock.Peer) (ageclock.Conn, error) {
			if !peer.Voter {
				return dialBroker(ctx, peer.ID)
			}
			err := error(protocol.ErrBrokerNotAvailable)
			for _, addr := range r.voterAddresses(peer.ID) {
				var conn ageclock.Conn
				if conn, err = dialVoter(ctx, peer.ID, addr); err == nil {
					return conn, nil
				}
			}
			return nil, err
		},
	}, r.Log)
}

// voterAddresses returns where a voter may listen. A broker without the controller role has used only
// the addresses of active controllers, and the log of a dynamic quorum has the others.
func (r *role) voterAddresses(id protocol.NodeID) (addrs []string) {
	if addr, ok := r.Quorum.Address(id); ok {
		addrs = append(addrs, addr)
	}
	recorded := r.Metadata.Replayer.Quorum().Voters
	if recorded == nil {
		return addrs
	}
	for _, v := range recorded.Voters {
		for _, e := range v.Endpoints {
			if v.ID == id && e.Name == r.ControllerListener() && !dial.IsWildcard(e.Host) {
				addrs = append(addrs, e.Address())
			}
		}
	}
	return slices.Compact(addrs)
}

// voters returns the voters in the log of a dynamic quorum, or else the configured ones. A broker that
// has only bootstrap servers for a static quorum knows the active controller alone.
func (r *role) voters() (ids []protocol.NodeID) {
	if recorded := r.Metadata.Replayer.Quorum().Voters; recorded != nil {
		for _, v := range recorded.Voters {
			ids = append(ids, v.ID)
		}
		return ids
	}
	for _, v := range r.Config.Quorum.Voters {
		ids = append(ids, v.ID)
	}
	if leader, _ := r.Quorum.Leader(); len(ids) == 0 && leader != protocol.NoNode {
		ids = append(ids, leader)
	}
	return ids
}

// compactionPaused reports whether the cleaner must wait, because the broker may have missed a change
// of cleanup.policy.
func (s *services) compactionPaused() bool {
	unconfirmed := s.ageClock.Paused() != nil || s.ageClock.Now().UnixMilli() == 0
	return unconfirmed && !slices.ContainsFunc(s.store.Dirs(), func(d *storage.Dir) bool { return d.SpaceStatus().Short })
}

func (s *services) retentionProblems() []problem.Problem {
	id := s.Config.Node.ID
	if cause := s.ageClock.LastingPause(); cause != nil {
		return []problem.Problem{problem.New(problem.RetentionPaused,
			"broker %d has paused compaction and the deletion of records by age, except on a volume that is short of space, because %v", id, cause)}
	}
	if lead := s.ageClock.Ahead(); lead != nil {
		return []problem.Problem{problem.New(problem.ClockAhead,
			"broker %d measures the age of records by an earlier time than its own, because %v", id, lead)}
	}
	return nil
}
