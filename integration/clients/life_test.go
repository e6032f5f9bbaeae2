//go:build integration

package clients

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const (
	partitions = 6
	// round is how many records are written at a time, enough that every
	// partition gets some.
	round = 120
)

// Each client creates a topic, produces with every codec, and consumes in a group of three across a
// clean restart. One member joins late and one leaves early. The node is then killed, and new
// members must continue exactly at the committed offsets. Every record arrives, each has one
// offset, and no committed record is delivered again.
func TestLife(t *testing.T) {
	t.Parallel()
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			if c.name == "console" { // it starts a JVM for each step
				harness.Soak(t)
			}
			t.Parallel()
			// The default delay waits for more members, which the test does itself.
			n := harness.Start(t, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=4", fmt.Sprintf("num.partitions=%d", partitions))
			l := &life{t: t, node: n, client: c.client, address: n.Address, topic: "life-of." + c.name, written: map[string]bool{}}
			for i, assignor := range c.assignors {
				l.groups = append(l.groups, newFollowing(l, fmt.Sprintf("group-%d", i), assignor))
			}
			instance := ""
			if c.static {
				instance = "third"
			}

			c.client.create(t, n.Address, l.topic, partitions)
			l.produce("none")
			l.join("a", "")
			l.join("b", "")
			l.settle(2)

			produced := l.produceBeside("gzip")
			l.join("c", instance) // while records flow
			l.settle(3)
			produced()
			l.caughtUp()
			l.produce("snappy")
			l.caughtUp("a", "b", "c")

			n.Stop()
			n.Restart()
			l.produce("lz4")
			l.caughtUp()
			// kafkajs may leave the group and join again after its only broker has closed a connection.
			// The others then read its share of that round, so each member must read from a later one.
			l.settle(3)
			l.produce("lz4")
			l.caughtUp("a", "b", "c")

			if c.drops {
				l.leave("a")
				l.produce("zstd")
			} else {
				produced = l.produceBeside("zstd")
				l.leave("a")
				produced()
			}
			l.settle(2)
			l.caughtUp()

			// Once the others have rebalanced without b, its departure is on disk.
			l.leave("b")
			l.settle(1)
			l.leave("c")
			l.produce("gzip")
			n.Kill()
			n.Restart()
			l.stillCommitted()
			l.join("c", instance) // first, and so the last to end: others may wait for a static member
			l.join("b", "")
			l.join("d", "")
			l.settle(3)
			l.caughtUp()
			l.resumed()
			l.produce("none")
			l.caughtUp("b", "c", "d")
		})
	}
}

// life is one client's topic and its groups.
type life struct {
	t       *testing.T
	node    *harness.Node
	client  client
	address string
	topic   string
	groups  []*following
	written map[string]bool // keys
}

// produce writes a round of records.
func (l *life) produce(codec string) {
	l.t.Helper()
	l.client.produce(l.t, l.address, l.topic, codec, l.make(codec))
}

// produceBeside produces in the background. The returned function waits for it.
func (l *life) produceBeside(codec string) (wait func()) {
	records := l.make(codec)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.client.produce(l.t, l.address, l.topic, codec, records)
	}()
	return func() {
		l.t.Helper()
		if <-done; l.t.Failed() {
			l.t.FailNow()
		}
	}
}

func (l *life) make(codec string) []record {
	var records []record
	for range round {
		value := fmt.Sprintf("value %d", len(l.written))
		r := record{Key: fmt.Sprintf("key-%d", len(l.written)), Value: &value, Header: codec}
		l.written[r.Key] = true
		records = append(records, r)
	}
	return records
}

func (l *life) join(name, instance string) {
	l.t.Helper()
	for _, f := range l.groups {
		f.members[name] = l.client.join(l.t, membership{
			address: l.address, group: f.name, topic: l.topic, assignor: f.assignor, instance: instance,
			took: func(r record) { f.took(name, r) },
		})
	}
}

// leave ends a member of each group. What the groups had committed by then must
// not come again.
func (l *life) leave(name string) {
	l.t.Helper()
	var leaving sync.WaitGroup
	for _, f := range l.groups {
		leaving.Go(f.members[name].leave)
		delete(f.members, name)
	}
	leaving.Wait()
}

// settle waits until each group is stable with so many members, which share all
// partitions.
func (l *life) settle(members int) {
	l.t.Helper()
	for _, f := range l.groups {
		var state string
		if !check.Poll(l.t, patience, 50*time.Millisecond, func() (ok bool) { state, ok = f.settled(members); return ok }) {
			l.t.Fatalf("%s does not have %d members that share all partitions; it is %s", f.name, members, state)
		}
	}
}

// caughtUp waits until every group has read and committed all records. Each named member must have
// read some. None of these records may be delivered again.
func (l *life) caughtUp(members ...string) {
	l.t.Helper()
	ends := l.ends()
	for _, f := range l.groups {
		state := ""
		if !check.Poll(l.t, patience, 50*time.Millisecond, func() bool {
			committed := f.committed()
			f.mu.Lock()
			defer f.mu.Unlock()
			state = fmt.Sprintf("%d of %d records seen; committed are %v of %v", len(f.seen), len(l.written), committed, ends)
			done := len(f.seen) == len(l.written) && maps.Equal(committed, ends)
			if done {
				f.floor = committed
			}
			return done
		}) {
			l.t.Fatalf("%s has not caught up: %s", f.name, state)
		}
		f.mu.Lock()
		for _, name := range members {
			if f.by[name] == 0 {
				l.t.Errorf("%s: member %s got none of the records; the others %v", f.name, name, f.by)
			}
		}
		clear(f.by)
		for key := range f.seen {
			if !l.written[key] {
				l.t.Errorf("%s: %q came, which nobody wrote", f.name, key)
			}
		}
		f.mu.Unlock()
	}
}

// stillCommitted checks that the committed offsets have survived the kill, and saves them for
// resumed.
func (l *life) stillCommitted() {
	l.t.Helper()
	for _, f := range l.groups {
		committed := f.committed()
		f.mu.Lock()
		if !maps.Equal(committed, f.floor) {
			l.t.Errorf("%s: after the kill %v is committed, it was %v", f.name, committed, f.floor)
		}
		f.from = committed
		clear(f.first)
		f.mu.Unlock()
	}
}

// resumed checks that the groups have continued exactly at those offsets.
func (l *life) resumed() {
	l.t.Helper()
	for _, f := range l.groups {
		f.mu.Lock()
		if !maps.Equal(f.first, f.from) {
			l.t.Errorf("%s: committed was %v, the group went on from %v", f.name, f.from, f.first)
		}
		f.mu.Unlock()
	}
}

// ends returns the end offsets of the topic's partitions.
func (l *life) ends() map[int32]int64 {
	l.t.Helper()
	c := clustertest.NewClient(l.t, l.address)
	defer c.Close()
	listed, err := kadm.NewClient(c).ListEndOffsets(l.t.Context(), l.topic)
	check.NoError(l.t, errors.Join(err, listed.Error()))
	ends := make(map[int32]int64)
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	return ends
}

// following is a group that reads a topic, and what it has seen.
type following struct {
	t              *testing.T
	address, topic string
	name, assignor string
	admin          *harness.World
	members        map[string]member

	mu    sync.Mutex
	seen  map[string]position // by key
	by    map[string]int      // records by member, since the last check
	floor map[int32]int64     // committed offsets; lower ones must not be delivered again
	from  map[int32]int64     // where the group must continue after the kill
	first map[int32]int64     // the lowest offsets delivered since then
}

type position struct {
	partition int32
	offset    int64
}

func newFollowing(l *life, name, assignor string) *following {
	f := &following{
		t: l.t, address: l.address, topic: l.topic, name: name, assignor: assignor,
		admin:   l.node.World(),
		members: map[string]member{}, seen: map[string]position{}, by: map[string]int{}, first: map[int32]int64{}, floor: map[int32]int64{},
	}
	f.admin.Patience = patience
	return f
}

// took is called by the members.
func (f *following) took(member string, r record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Offset < f.floor[r.Partition] {
		f.t.Errorf("%s: offset %d of partition %d came again to %s, %d was committed", f.name, r.Offset, r.Partition, member, f.floor[r.Partition])
	}
	at := position{r.Partition, r.Offset}
	if before, again := f.seen[r.Key]; again && before != at {
		f.t.Errorf("%s: %q is at %v and at %v", f.name, r.Key, before, at)
	}
	if want := "value " + strings.TrimPrefix(r.Key, "key-"); r.Value == nil || *r.Value != want {
		f.t.Errorf("%s: %q has the value %v, want %q", f.name, r.Key, r.Value, want)
	}
	f.seen[r.Key] = at
	f.by[member]++
	if first, ok := f.first[r.Partition]; !ok || r.Offset < first {
		f.first[r.Partition] = r.Offset
	}
}

// settled describes the group, and reports whether it is stable with the given number of members
// that share all partitions.
func (f *following) settled(members int) (string, bool) {
	request := kmsg.NewPtrDescribeGroupsRequest()
	request.Groups = append(request.Groups, f.name)
	response, err := request.RequestWith(f.admin.Within(), f.admin.Client)
	if err != nil {
		return err.Error(), false
	}
	g := response.Groups[0]
	var taken []int32
	shares := 0
	for _, m := range g.Members {
		var assignment kmsg.ConsumerMemberAssignment
		if err := assignment.ReadFrom(m.MemberAssignment); err != nil {
			continue // it has none yet
		}
		for _, topic := range assignment.Topics {
			taken = append(taken, topic.Partitions...)
			if len(topic.Partitions) > 0 {
				shares++
			}
		}
	}
	slices.Sort(taken)
	all := slices.Equal(taken, []int32{0, 1, 2, 3, 4, 5})
	return fmt.Sprintf("%s with %d members, of which %d have partitions, %v", g.State, len(g.Members), shares, taken),
		g.State == "Stable" && len(g.Members) == members && shares == members && all
}

// committed returns the group's offsets, waiting for its coordinator if necessary.
func (f *following) committed() map[int32]int64 {
	f.t.Helper()
	return clustertest.CommittedOffsets(f.admin, f.name, f.topic, partitions)
}
