package sim

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// committedTopic is the topic that groups commit offsets for.
const committedTopic = "safe0"

func (l *life) slowGroups(groups *group.Machine) coordinator.Machine {
	delay := 300*time.Millisecond + 17
	if l.n.w.mix.transactions || l.n.w.mix.members || l.n.w.mix.shares {
		delay /= 10 // transactions and heartbeats queue up behind the commits
	}
	return slowMachine{groups, delay, l.lost}
}

// slowMachine takes time for each commit, like a coordinator with a long queue.
// Without it no leader epoch could change between a decision and its append.
type slowMachine struct {
	*group.Machine
	delay  time.Duration
	killed <-chan struct{}
}

func (m slowMachine) Handle(now time.Time, to coordinator.Token, event any) coordinator.Outcome {
	if _, ok := event.(group.Commit); ok {
		select {
		case <-time.After(m.delay):
		case <-m.killed:
		}
	}
	return m.Machine.Handle(now, to, event)
}

// committers are the groups that commit offsets and read them back (invariant 7).
type committers struct {
	mu     sync.Mutex
	groups []*committer
}

// committer is one group. It commits 1, 2, 3 and so on, each after the previous one
// was acknowledged, so a delayed request cannot overwrite a later one.
type committer struct {
	name        string
	sent, acked int64
	// read is the highest offset that a read has returned. Only a committed offset can never go back.
	read int64
}

func offsetsPartition(img *metadata.Image) (*metadata.Partition, bool) {
	return img.Partition(protocol.TopicPartition{Topic: protocol.OffsetsTopic})
}

// useGroups takes one step of the groups' load and schedules the next.
func (l *load) useGroups() {
	w := l.w
	if l.stopped {
		return
	}
	w.after(w.between(50*time.Millisecond, 600*time.Millisecond), "", l.useGroups)
	p, ok := offsetsPartition(w.check.newestImage())
	if !ok || p.Leader < 0 {
		return
	}
	if w.rng.IntN(2) == 0 {
		// A read at every broker also reaches a coordinator that has not learned of its successor.
		for _, n := range w.brokers() {
			l.readOffsets(n, func() {})
		}
		return
	}
	n := w.node(p.Leader)
	if w.rng.IntN(10) == 0 {
		n = l.anyBroker()
	}
	l.commit(n, w.rng.IntN(4) == 0)
}

// commit sends the next offset of a group, or of a new one, as a member or without
// joining.
func (l *load) commit(n *node, join bool) {
	w, all := l.w, &l.committers
	all.mu.Lock()
	defer all.mu.Unlock()
	at := w.rng.IntN(len(all.groups) + 1)
	if at == len(all.groups) || all.groups[at].sent != all.groups[at].acked {
		at = len(all.groups)
		all.groups = append(all.groups, &committer{name: fmt.Sprintf("group%03d", at)})
	}
	g := all.groups[at]
	g.sent++
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = g.name
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: committedTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: g.sent}},
	}}
	if topic, ok := w.check.newestImage().Topic(committedTopic); ok {
		req.Topics[0].TopicID = topic.ID
	}
	l.connect(n, func(ctx context.Context, c kmsg.Requestor) {
		if join && !joinAlone(ctx, c, req) {
			return
		}
		if resp, err := req.RequestWith(ctx, c); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			return
		}
		all.mu.Lock()
		defer all.mu.Unlock()
		g.acked = g.sent
	})
}

// joinAlone joins the commit's group and puts the membership into the commit. The
// member sends no heartbeats, so its session expires.
func joinAlone(ctx context.Context, c kmsg.Requestor, commit *kmsg.OffsetCommitRequest) bool {
	joined, err := (&kmsg.JoinGroupRequest{
		Group: commit.Group, InstanceID: new("only"), SessionTimeoutMillis: 2000, RebalanceTimeoutMillis: 2000,
		ProtocolType: "sim", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "sim"}},
	}).RequestWith(ctx, c)
	if err != nil || joined.ErrorCode != 0 {
		return false
	}
	commit.MemberID, commit.Generation = joined.MemberID, joined.Generation
	synced, err := (&kmsg.SyncGroupRequest{
		Group: commit.Group, MemberID: joined.MemberID, Generation: joined.Generation,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
	}).RequestWith(ctx, c)
	return err == nil && synced.ErrorCode == 0
}

// readOffsets checks the offsets at a broker, which may be a replaced coordinator, and calls done if it served
// all of them.
func (l *load) readOffsets(n *node, done func()) {
	if n.running() == nil {
		return
	}
	req, before := kmsg.NewPtrOffsetFetchRequest(), make(map[string]committer)
	l.committers.mu.Lock()
	groups := slices.Clone(l.committers.groups)
	for _, g := range groups {
		before[g.name] = *g
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: g.name, MemberEpoch: -1})
	}
	l.committers.mu.Unlock()
	l.ask(n, req, func(resp kmsg.Response) {
		limit := l.w.check.offsetLimit(protocol.TopicPartition{Topic: committedTopic})
		servedAll := true
		for i, g := range resp.(*kmsg.OffsetFetchResponse).Groups {
			if g.ErrorCode != 0 {
				servedAll = false
				continue
			}
			got, known := int64(0), before[g.Group]
			if len(g.Topics) > 0 {
				got = g.Topics[0].Partitions[0].Offset
			}
			if got < min(known.acked, limit) {
				l.w.failf("invariant 7: %s committed offset %d, and node %d returns %+v", g.Group, known.acked, n.id, g.Topics)
			}
			if got < min(known.read, limit) {
				l.w.failf("invariant 7: a read has returned the uncommitted offset %d of %s, and node %d returns %+v", known.read, g.Group, n.id, g.Topics)
			}
			l.committers.mu.Lock()
			groups[i].read = max(groups[i].read, got)
			l.committers.mu.Unlock()
		}
		if servedAll {
			done()
		}
	})
}

// finalOffsets requires the coordinator of the healed cluster to serve every offset.
func (l *load) finalOffsets() {
	var served atomic.Bool
	for range 30 {
		if p, ok := offsetsPartition(l.w.check.newestImage()); ok && p.Leader >= 0 {
			l.readOffsets(l.w.node(p.Leader), func() { served.Store(true) })
		}
		if l.w.drive(time.Second, served.Load); served.Load() {
			for _, g := range l.committers.groups {
				l.w.check.counts.commits += int(g.acked)
			}
			return
		}
	}
	l.w.failf("invariant 7: the coordinator of the healed cluster serves no offsets")
}

// offsetLimit returns the offset to which unclean elections may have lowered a group's offset in a partition. The
// committed offsets are not those of records, so even an election that loses nothing can lower them.
func (c *checks) offsetLimit(tp protocol.TopicPartition) int64 {
	limit := int64(math.MaxInt64)
	for _, e := range c.newestImage().UncleanElections(tp).After(0) {
		limit = min(limit, e.From)
	}
	return limit
}
