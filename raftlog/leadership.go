package raftlog

import (
	"sync"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// leadershipState combines the library's latest leadership notification, which may change many
// times between reads, with the leadership that the engine publishes.
type leadershipState struct {
	mu       sync.Mutex
	leading  bool       // the library's last notification
	seq      uint64     // counts notifications, so that a quick loss and re-election is noticed
	raft     Leadership // according to Raft
	observed Leadership // according to Engine.Told; NoNode if there was no report
	cur      Leadership
	changed  wait.Broadcast // notified when cur changes
}

func newLeadershipState() *leadershipState {
	unknown := Leadership{Leader: protocol.NoNode, Offset: Skipped}
	return &leadershipState{cur: unknown, raft: unknown, observed: unknown}
}

// notify records a notification from the library, which waits for it, so it must not block. A loss
// of leadership is published at once. A gain is published only after the term's first entry is
// applied.
func (o *leadershipState) notify(leading bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leading = leading
	o.seq++
	if !leading && o.cur.Leading {
		o.raft = Leadership{Epoch: o.cur.Epoch, Leader: protocol.NoNode, Offset: Skipped}
		o.publishLocked()
	}
}

// resign publishes the loss of an epoch's leadership before the library has noticed it.
func (o *leadershipState) resign(epoch protocol.ControllerEpoch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.raft.Leading && o.raft.Epoch == epoch {
		o.raft = Leadership{Epoch: epoch, Leader: protocol.NoNode, Offset: Skipped}
		o.publishLocked()
	}
}

// lastNotification returns the library's last notification and its sequence number.
func (o *leadershipState) lastNotification() (leading bool, seq uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.leading, o.seq
}

// acquire publishes this node's leadership, unless another notification has arrived since seq.
func (o *leadershipState) acquire(seq uint64, l Leadership) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.seq != seq {
		return false
	}
	o.raft = l
	o.publishLocked()
	return true
}

// follow publishes another node as the leader, unless this node has been elected meanwhile.
func (o *leadershipState) follow(leader protocol.NodeID, epoch protocol.ControllerEpoch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.leading {
		o.raft = Leadership{Epoch: epoch, Leader: leader, Offset: Skipped}
		o.publishLocked()
	}
}

// observe records the leader that a non-member has discovered.
func (o *leadershipState) observe(leader protocol.NodeID, epoch protocol.ControllerEpoch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.observed = Leadership{Epoch: epoch, Leader: leader, Offset: Skipped}
	o.publishLocked()
}

// publishLocked publishes Raft's leader. It publishes the observed leader instead if that has a
// later epoch, or if Raft knows no leader in the same epoch.
func (o *leadershipState) publishLocked() {
	l := o.raft
	observedIsLater := o.observed.Epoch > l.Epoch
	onlyObservedIsKnown := o.observed.Epoch == l.Epoch && l.Leader == protocol.NoNode
	if !l.Leading && (observedIsLater || onlyObservedIsKnown) {
		l = o.observed
	}
	if l == o.cur {
		return
	}
	o.cur = l
	o.changed.Notify()
}

// elected returns the leadership according to Raft alone.
func (o *leadershipState) elected() Leadership {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.raft
}

func (o *leadershipState) current() (Leadership, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cur, o.changed.Changed()
}

// leadsIn reports whether this node's leadership of epoch is published.
func (o *leadershipState) leadsIn(epoch protocol.ControllerEpoch) bool {
	l, _ := o.current()
	return l.Leading && l.Epoch == epoch
}
