package follower

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// target returns the leader and its address, or NoNode and the address of a controller
// that may know the leader.
func (f *Follower) target() (protocol.NodeID, string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr, ok := f.addrs[f.leader]; ok {
		return f.leader, addr
	}
	seek := f.seek
	if f.cfg.Known != nil {
		known := f.cfg.Known()
		for _, id := range slices.Sorted(maps.Keys(known)) {
			if id != f.cfg.NodeID && !slices.Contains(seek, known[id]) {
				seek = append(slices.Clip(seek), known[id])
			}
		}
	}
	if len(seek) == 0 {
		return protocol.NoNode, ""
	}
	if seek[f.turn%len(seek)] == f.failedAddr {
		f.turn++ // a frozen controller would cost another timeout
	}
	return protocol.NoNode, seek[f.turn%len(seek)]
}

// handleLeader processes the leader information in a response. It reports whether the response came
// from the known leader, in the epoch of the request. The error is a disk error, or an errTryAgain
// if another controller must be tried.
func (f *Follower) handleLeader(code protocol.Error, leader, epoch int32, endpoints map[protocol.NodeID]string) (follow bool, err error) {
	changed, err := f.learn(protocol.NodeID(leader), protocol.ControllerEpoch(epoch), endpoints)
	switch {
	case err != nil:
		return false, err
	case code == protocol.None && !changed && f.follows(protocol.NodeID(leader), protocol.ControllerEpoch(epoch)):
		return true, nil
	case changed:
		return false, nil // fetch from the new leader
	}
	from := f.connAddr
	f.lost()
	if code == protocol.None {
		return false, tryAgain("controller %s has a stale epoch (%d)", from, epoch)
	}
	return false, tryAgain("controller %s does not lead: %w", from, code)
}

// follows reports whether leader and epoch are the known ones.
func (f *Follower) follows(leader protocol.NodeID, epoch protocol.ControllerEpoch) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return leader == f.leader && epoch == f.epoch
}

// learn records a leader and its epoch, and reports whether there is a new leader to fetch from. It
// ignores stale information.
func (f *Follower) learn(leader protocol.NodeID, epoch protocol.ControllerEpoch, endpoints map[protocol.NodeID]string) (bool, error) {
	f.mu.Lock()
	switch {
	case epoch < f.epoch, epoch == f.epoch && (leader < 0 || leader == f.leader):
		f.mu.Unlock()
		return false, nil
	case epoch == f.epoch && f.leader >= 0:
		known := f.leader
		f.mu.Unlock()
		f.log.Error().Int32("epoch", int32(epoch)).Int32("leader", int32(known)).Int32("other", int32(leader)).
			Msg("two leaders were reported for one epoch; keeping the first")
		return false, nil
	}
	_, reachable := f.addrs[leader]
	if addr, ok := endpoints[leader]; ok {
		f.addrs[leader], reachable = addr, true
	}
	f.mu.Unlock()
	leader = max(leader, protocol.NoNode)
	// Store the epoch before acting on it, because it must still hold after a restart. With a
	// History, trust stores it.
	if f.cfg.History == nil {
		if err := f.save(leadership{leader, epoch}); err != nil {
			return false, err
		}
	}
	if !reachable {
		leader = protocol.NoNode
	}
	f.mu.Lock()
	f.epoch = epoch
	f.setLeaderLocked(leader)
	f.mu.Unlock()
	if leader >= 0 {
		f.log.Info().Int32("leader", int32(leader)).Int32("epoch", int32(epoch)).Msg("following the active controller")
	}
	return leader >= 0, nil
}

func (f *Follower) save(l leadership) error {
	if f.cfg.Learned == nil || f.saved == l {
		return nil
	}
	if err := f.cfg.Learned(l.leader, l.epoch); err != nil {
		return err
	}
	f.saved = l
	return nil
}

func (f *Follower) setLeaderLocked(leader protocol.NodeID) {
	if leader == f.leader {
		return
	}
	f.leader = leader
	f.changed.Notify()
}

// lost closes the connection and forgets the leader.
func (f *Follower) lost() {
	f.failedAddr = f.connAddr
	f.disconnect()
	f.mu.Lock()
	f.setLeaderLocked(protocol.NoNode)
	f.mu.Unlock()
	f.turn++
}

func (f *Follower) connect(ctx context.Context, node protocol.NodeID, addr string) error {
	if f.conn != nil && f.connAddr == addr {
		return nil
	}
	f.disconnect()
	ctx, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
	defer cancel()
	conn, err := f.dial(ctx, node, addr)
	if err != nil {
		return err
	}
	f.conn, f.connAddr = conn, addr
	return nil
}

func (f *Follower) dial(ctx context.Context, node protocol.NodeID, addr string) (Conn, error) {
	if f.cfg.DialNode != nil {
		return f.cfg.DialNode(ctx, node, addr)
	}
	return f.cfg.Dial(ctx, addr)
}

func (f *Follower) disconnect() {
	if f.conn != nil {
		_ = f.conn.Close() // the connection is discarded either way
		f.conn, f.connAddr, f.checked = nil, "", noEpoch
	}
}

func (f *Follower) send(ctx context.Context, req kmsg.Request, timeout time.Duration) (kmsg.Response, error) {
	if f.cfg.DialNode != nil {
		return f.conn.Request(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return f.conn.Request(ctx, req)
}
