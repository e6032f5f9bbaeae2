//go:build integration

package nemesis

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/internal/base/wait"
)

const (
	stormTopic      = "contested"
	stormPartitions = 40
	stormSeats      = 50
	// stormSession is long enough that a loaded machine does not expire a live member.
	stormSession   = 8 * time.Second
	stormHeartbeat = 500 * time.Millisecond
	churnPause     = 400 * time.Millisecond
)

// The groups have members of the consumer protocol, classic members, and both.
const (
	consumerGroup = "storm-consumer"
	classicGroup  = "storm-classic"
	mixedGroup    = "storm-mixed"
)

var stormGroups = []string{consumerGroup, classicGroup, mixedGroup}

// storm is the members of three groups, and what they have owned and committed.
type storm struct {
	w       *world
	topicID [16]byte
	// seats belongs to the churn while that runs.
	seats   []*stormMember
	started int
	leaving sync.WaitGroup

	mu         sync.Mutex
	partitions map[groupPartition]*contested
	ids        map[*stormMember]string // the member ID at each member's latest assignment
	overlaps   []*overlap
	report     stormReport
}

// overlap is the assignment of a partition to another member before its owner has released it.
type overlap struct {
	owner, other *stormMember
	ownerID      string
	partition    int32
	// since is the time of the owner's assignment, and at that of the other member's.
	since, at time.Time
	// lost is set if the owner's client then reported the partition as lost.
	lost bool
}

type groupPartition struct {
	group     string
	partition int32
}

// ownership is one member's assignment of a partition.
type ownership struct {
	since    time.Time
	overlaps []*overlap
}

// contested is the state of a partition in one group.
type contested struct {
	owners map[*stormMember]*ownership
	// offset is the highest that was acknowledged or read, and committer the last member with an acknowledgement.
	offset    int64
	committer *stormMember
}

type stormReport struct {
	// fenced has the partitions that went to others before a member noticed its removal.
	fenced                           map[*stormMember][]int32
	twoOwners, offsetsBack           []string
	unsettled                        string
	handovers, commits, staleCommits int
}

func newStorm(w *world) *storm {
	s := &storm{w: w, seats: make([]*stormMember, stormSeats), partitions: map[groupPartition]*contested{}}
	s.ids, s.report.fenced = map[*stormMember]string{}, map[*stormMember][]int32{}
	for _, group := range stormGroups {
		for p := range int32(stormPartitions) {
			s.partitions[groupPartition{group, p}] = &contested{owners: map[*stormMember]*ownership{}}
		}
	}
	return s
}

func (w *world) startStorm() *storm {
	s := newStorm(w)
	w.CreateOn(stormTopic, rotations(w.replicas, stormPartitions)...)
	w.AwaitISR(stormTopic, w.replicas...)
	s.topicID = w.TopicID(stormTopic)
	w.T.Cleanup(s.killAll)
	for seat := range s.seats {
		s.fill(seat, w.rand)
	}
	return s
}

// fill starts a member. Every fourth seat of the consumer protocol has a static one.
func (s *storm) fill(seat int, rng *rand.Rand) {
	group, instance := stormGroups[seat%len(stormGroups)], ""
	classic := group == classicGroup || group == mixedGroup && rng.IntN(2) == 0
	if group == consumerGroup && seat%4 == 0 {
		instance = fmt.Sprint("seat-", seat)
	}
	s.started++
	s.seats[seat] = s.startMember(fmt.Sprint("member-", s.started), group, classic, instance)
}

// startChurn replaces one member after another, which leaves or is killed.
func (s *storm) startChurn() *clients {
	churn, rng := new(clients), rand.New(rand.NewPCG(s.w.rand.Uint64(), 0))
	churn.ctx, churn.stop = context.WithCancel(context.Background())
	s.w.T.Cleanup(churn.end)
	churn.running.Go(func() {
		for wait.Sleep(churn.ctx, time.Duration(rng.Int64N(int64(2*churnPause)))) {
			seat := rng.IntN(len(s.seats))
			if rng.IntN(6) == 0 {
				s.seats[seat].kill()
			}
			s.leaving.Go(s.seats[seat].leave)
			s.fill(seat, rng)
		}
	})
	return churn
}

func (s *storm) killAll() {
	for _, m := range s.seats {
		m.kill()
		s.leaving.Go(m.leave)
	}
	s.leaving.Wait()
}

// acquire records that a member has been assigned partitions.
func (s *storm) acquire(m *stormMember, id string, partitions []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids[m] = id
	for _, p := range partitions {
		c := s.partitions[groupPartition{m.group, p}]
		if _, owns := c.owners[m]; owns {
			continue
		}
		for owner, owned := range c.owners {
			o := &overlap{owner: owner, other: m, ownerID: s.ids[owner], partition: p, since: owned.since, at: time.Now()}
			owned.overlaps, s.overlaps = append(owned.overlaps, o), append(s.overlaps, o)
		}
		c.owners[m] = &ownership{since: time.Now()}
		if c.committer != nil {
			s.report.handovers++
		}
	}
}

// release records that a member has given up partitions.
func (s *storm) release(m *stormMember, partitions []int32, lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range partitions {
		c := s.partitions[groupPartition{m.group, p}]
		if owned, ok := c.owners[m]; ok {
			for _, o := range owned.overlaps {
				o.lost = lost
			}
		}
		delete(c.owners, m)
	}
}

// judgeOverlaps allows an overlap only if the coordinator had removed the owner. The brokers' logs
// show that when the client does not: it may be closed before it notices, and franz-go keeps its
// partitions if it learns of the removal from a JoinGroup response. A removal before the owner's
// assignment does not count, because a member of the consumer protocol can rejoin with its old ID.
func (s *storm) judgeOverlaps(removed map[string][]time.Time) {
	for _, o := range s.overlaps {
		if o.lost || slices.ContainsFunc(removed[o.ownerID], func(at time.Time) bool { return at.After(o.since) && at.Before(o.at) }) {
			s.report.fenced[o.owner] = append(s.report.fenced[o.owner], o.partition)
			continue
		}
		s.report.twoOwners = append(s.report.twoOwners, fmt.Sprintf("two owners: partition %d of %s was assigned to %s at %v while %s (%s) owned it",
			o.partition, o.owner.group, o.other, o.at.UTC(), o.owner, o.ownerID))
	}
}

// expiredMembers returns the times at which a coordinator removed each member after a timeout.
func (w *world) expiredMembers() map[string][]time.Time {
	removed := make(map[string][]time.Time)
	for _, n := range w.Nodes {
		for line := range strings.Lines(n.Log()) {
			var e struct {
				Member, Cause, Message string
				Time                   time.Time
			}
			expired := json.Unmarshal([]byte(line), &e) == nil &&
				(strings.HasSuffix(e.Cause, "timed out") || strings.HasPrefix(e.Message, "removed a member"))
			if expired && e.Member != "" {
				removed[e.Member] = append(removed[e.Member], e.Time)
			}
		}
	}
	return removed
}

// floors returns the offsets that a read which starts now must reach.
func (s *storm) floors(group string, partitions []int32) map[int32]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	floors := make(map[int32]int64)
	for _, p := range partitions {
		floors[p] = s.partitions[groupPartition{group, p}].offset
	}
	return floors
}

// read checks the result of an OffsetFetch. Partitions without an offset have 0.
func (s *storm) read(group string, floors, offsets map[int32]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, floor := range floors {
		c := s.partitions[groupPartition{group, p}]
		if offsets[p] < floor {
			s.report.offsetsBack = append(s.report.offsetsBack,
				fmt.Sprintf("a committed offset went back: partition %d of %s had %d and has %d", p, group, floor, offsets[p]))
			c.offset = offsets[p]
		}
		c.offset = max(c.offset, offsets[p])
	}
}

func (s *storm) acknowledged(m *stormMember, partition int32, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.partitions[groupPartition{m.group, partition}]
	c.offset, c.committer = max(c.offset, offset), m
	s.report.commits++
}

// superseded reports whether another member has committed a higher offset.
func (s *storm) superseded(m *stormMember, partition int32, offset int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.partitions[groupPartition{m.group, partition}]
	stale := c.committer != nil && c.committer != m && c.offset > offset
	if stale {
		s.report.staleCommits++
	}
	return stale
}

// awaitSettled returns why the groups are not stable after the limit, or "".
func (s *storm) awaitSettled(limit time.Duration) (why string) {
	s.w.T.Helper()
	for began := time.Now(); time.Since(began) < limit; s.w.rest(4 * s.w.Pause) {
		if why = s.unsettled(); why == "" {
			s.w.T.Logf("the groups are stable after %v", time.Since(began).Round(time.Millisecond))
			break
		}
	}
	return why
}

func (s *storm) unsettled() string {
	states := make(map[string]string)
	for _, g := range harness.Ask[*kmsg.ListGroupsResponse](s.w.World, kmsg.NewPtrListGroupsRequest()).Groups {
		states[g.Group] = g.GroupState
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	owning := make(map[*stormMember]bool)
	for at, c := range s.partitions {
		owners := slices.Collect(maps.Keys(c.owners))
		if states[at.group] != "Stable" || len(owners) != 1 || !slices.Contains(s.seats, owners[0]) {
			return fmt.Sprintf("%s is %q, and its partition %d has the owners %v", at.group, states[at.group], at.partition, owners)
		}
		owning[owners[0]] = true
	}
	for _, m := range s.seats {
		if !owning[m] {
			return fmt.Sprintf("%s of %s has no partition", m, m.group)
		}
	}
	return ""
}

// finish ends the members, and reads all offsets once more.
func (s *storm) finish(unsettled string) stormReport {
	w := s.w
	w.T.Helper()
	s.killAll()
	all := make([]int32, stormPartitions)
	for i := range all {
		all[i] = int32(i)
	}
	for _, group := range stormGroups {
		w.Await("the offsets of "+group, func() bool { return s.fetchOffsets(w.Within(), w.Client, group, all) != nil })
	}
	s.judgeOverlaps(w.expiredMembers())
	r := s.report
	r.unsettled = unsettled
	w.T.Logf("%d members, %d handovers, %d commits, %d stale commits", s.started, r.handovers, r.commits, r.staleCommits)
	for m, partitions := range r.fenced {
		w.T.Logf("%s of %s had lost partitions %v before it noticed: %v", m, m.group, partitions, m.failures)
	}
	return r
}

// fetchOffsets reads and checks the offsets of partitions. It returns nil if that fails.
func (s *storm) fetchOffsets(ctx context.Context, client kmsg.Requestor, group string, partitions []int32) map[int32]int64 {
	floors := s.floors(group, partitions)
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != 0 {
		return nil
	}
	offsets := make(map[int32]int64)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			offsets[p.Partition] = p.Offset
		}
	}
	s.read(group, floors, offsets)
	return offsets
}
