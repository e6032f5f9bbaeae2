//go:build integration

package nemesis

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
)

const commitPause = 500 * time.Millisecond

// stormMember is a franz-go client that keeps raising the offsets of its partitions by one.
type stormMember struct {
	s           *storm
	name, group string
	classic     bool
	instance    *string
	client      *kgo.Client
	plug        *plug
	committing  clients
	failures    []error // of the group protocol; read after the client is closed

	// mu is held during a commit, so that a revocation waits for it.
	mu    sync.Mutex
	owned map[int32]bool
	// generation is that of the latest assignment. A classic member must not commit with the one
	// from JoinGroup: it is not stored yet, and the next coordinator may use its number again.
	generation int32
	// sent has the latest commit of each partition that the member has ever owned.
	sent map[int32]*kmsg.OffsetCommitRequest
	// changes lists the client's assignments and revocations, for explainAcceptance.
	changes []string
}

func (m *stormMember) String() string { return m.name }

// OnGroupManageError implements kgo.HookGroupManageError.
func (m *stormMember) OnGroupManageError(err error) { m.failures = append(m.failures, err) }

func (s *storm) startMember(name, group string, classic bool, instance string) *stormMember {
	m := &stormMember{s: s, name: name, group: group, classic: classic, plug: newPlug(), owned: map[int32]bool{}, sent: map[int32]*kmsg.OffsetCommitRequest{}}
	m.committing.ctx, m.committing.stop = context.WithCancel(m.plug.ctx)
	opts := []kgo.Opt{
		kgo.ClientID(name), kgo.WithHooks(m), kgo.Dialer(m.plug.dial), kgo.ConsumerGroup(group), kgo.ConsumeTopics(stormTopic), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(stormSession), kgo.RebalanceTimeout(stormSession), kgo.HeartbeatInterval(stormHeartbeat),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, topics map[string][]int32) { m.assigned(topics[stormTopic]) }),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			m.released(topics[stormTopic], false)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			m.released(topics[stormTopic], true)
		}),
	}
	if !classic {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if instance != "" {
		m.instance, opts = &instance, append(opts, kgo.InstanceID(instance))
	}
	m.mu.Lock() // the callbacks use m.client
	defer m.mu.Unlock()
	m.client = s.w.NewClient(opts...)
	m.client.PauseFetchTopics(stormTopic) // the offsets are beyond the empty topic
	m.committing.running.Go(func() {
		for wait.Sleep(m.committing.ctx, commitPause) {
			m.commit()
			m.repeatStaleCommits()
		}
	})
	return m
}

func (m *stormMember) assigned(partitions []int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.plug.ctx.Err() != nil {
		return
	}
	id, generation := m.client.GroupMetadata()
	m.generation = generation
	m.noteChangeLocked("assigned", partitions)
	for _, p := range partitions {
		m.owned[p] = true
	}
	m.s.acquire(m, id, partitions)
}

func (m *stormMember) released(partitions []int32, lost bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range partitions {
		delete(m.owned, p)
	}
	m.noteChangeLocked(fmt.Sprint("released, lost=", lost), partitions)
	m.s.release(m, partitions, lost)
}

func (m *stormMember) noteChangeLocked(change string, partitions []int32) {
	id, epoch := m.client.GroupMetadata()
	m.changes = append(m.changes, fmt.Sprintf("%s %s %v as %s in epoch %d", time.Now().Format(time.StampMilli), change, partitions, id, epoch))
}

// commit reads the offsets of the member's partitions, and commits their successors.
func (m *stormMember) commit() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.owned) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(m.plug.ctx, stormSession/4)
	defer cancel()
	partitions := slices.Sorted(maps.Keys(m.owned))
	offsets := m.s.fetchOffsets(ctx, m.client, m.group, partitions)
	memberID, epoch := m.client.GroupMetadata()
	if m.classic {
		epoch = m.generation
	}
	if offsets == nil || memberID == "" || epoch <= 0 {
		return
	}
	request := func(partitions ...int32) *kmsg.OffsetCommitRequest {
		t := kmsg.OffsetCommitRequestTopic{Topic: stormTopic, TopicID: m.s.topicID}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offsets[p] + 1, LeaderEpoch: -1})
		}
		return &kmsg.OffsetCommitRequest{Group: m.group, MemberID: memberID, Generation: epoch, InstanceID: m.instance, Topics: []kmsg.OffsetCommitRequestTopic{t}}
	}
	for _, p := range partitions {
		m.sent[p] = request(p)
	}
	resp, err := request(partitions...).RequestWith(ctx, m.client)
	if err != nil {
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				m.s.acknowledged(m, p.Partition, offsets[p.Partition]+1)
			}
		}
	}
}

// repeatStaleCommits sends commits again after another member has committed a higher
// offset, as a network does that delays a request. The coordinator must refuse them.
//
// It can tell such a commit only by its epoch, as in Kafka. A member keeps its epoch while it goes from one
// revocation to the next, although other members may already own what it has released first.
func (m *stormMember) repeatStaleCommits() {
	id, epoch := m.client.GroupMetadata()
	for p, req := range m.sent {
		hasLeftEpoch := id != req.MemberID || epoch > req.Generation
		if hasLeftEpoch && m.s.superseded(m, p, req.Topics[0].Partitions[0].Offset) {
			delete(m.sent, p)
			resp, err := req.RequestWith(m.committing.ctx, m.client)
			if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				m.s.w.T.Logf("%s of %s repeated its commit of partition %d in epoch %d, and it was accepted", m, m.group, p, req.Generation)
				m.explainAcceptance(req.MemberID)
			}
		}
	}
}

// explainAcceptance logs the client's and the coordinator's view of a member whose stale commit was accepted.
func (m *stormMember) explainAcceptance(id string) {
	m.mu.Lock()
	m.s.w.T.Logf("the client of %s:\n%s", m, strings.Join(m.changes, "\n"))
	m.mu.Unlock()
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{m.group}}).RequestWith(m.committing.ctx, m.client)
	if err != nil {
		return
	}
	for _, g := range resp.Groups {
		for _, member := range g.Members {
			if member.MemberID == id {
				m.s.w.T.Logf("the coordinator has %s in epoch %d of %d, with %+v", m, member.MemberEpoch, g.Epoch, member.Assignment.TopicPartitions)
			}
		}
	}
}

// kill ends the member as SIGKILL would: its connections close, and it sends nothing more.
func (m *stormMember) kill() {
	m.plug.pull()
	m.committing.end()
	m.mu.Lock()
	partitions := slices.Collect(maps.Keys(m.owned))
	m.mu.Unlock()
	m.released(partitions, false)
}

// leave closes the client, which leaves its group unless it was killed.
func (m *stormMember) leave() {
	m.committing.end()
	if m.plug.ctx.Err() != nil {
		_ = m.client.LeaveGroupContext(m.plug.ctx) // or Close would retry it
	}
	m.client.Close()
	m.kill()
}

// plug is the network of one client.
type plug struct {
	ctx  context.Context
	pull context.CancelFunc // closes all connections, and refuses new ones
}

func newPlug() *plug {
	ctx, cancel := context.WithCancel(context.Background())
	return &plug{ctx, cancel}
}

func (p *plug) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := p.ctx.Err(); err != nil {
		return nil, err
	}
	conn, err := (&net.Dialer{Timeout: session}).DialContext(ctx, network, address)
	if err == nil {
		context.AfterFunc(p.ctx, func() { _ = conn.Close() })
	}
	return conn, err
}
