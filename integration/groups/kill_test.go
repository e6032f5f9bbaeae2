//go:build integration

package groups

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// followers are the members of a group that read a topic and commit, and their combined progress.
type followers struct {
	t     *testing.T
	topic string

	mu        sync.Mutex
	seen      map[string]int  // how often each record came
	committed map[int32]int64 // by partition
	floor     map[int32]int64 // what must not come again
	members   sync.WaitGroup
}

// member reads until ctx ends.
func (f *followers) member(ctx context.Context, address, group string, opts ...kgo.Opt) {
	c := clustertest.NewClient(f.t, address, append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(f.topic), kgo.DisableAutoCommit(), kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(300 * time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.BlockRebalanceOnPoll(),
	}, opts...)...)
	f.members.Add(1)
	go func() {
		defer f.members.Done()
		defer c.CloseAllowingRebalance()
		for ctx.Err() == nil {
			fetches := c.PollFetches(ctx)
			f.take(ctx, c, fetches.Records())
			c.AllowRebalance()
		}
	}()
}

// take notes records and commits them.
func (f *followers) take(ctx context.Context, c *kgo.Client, recs []*kgo.Record) {
	f.mu.Lock()
	for _, r := range recs {
		if r.Offset < f.floor[r.Partition] {
			f.t.Errorf("offset %d of partition %d came again, %d was committed", r.Offset, r.Partition, f.floor[r.Partition])
		}
		f.seen[string(r.Value)]++
	}
	f.mu.Unlock()
	if len(recs) == 0 || c.CommitRecords(ctx, recs...) != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range recs {
		f.committed[r.Partition] = max(f.committed[r.Partition], r.Offset+1)
	}
}

// waitFor waits until so many records were seen and committed.
func (f *followers) waitFor(n int) {
	f.t.Helper()
	check.Eventually(f.t, time.Minute, fmt.Sprint(n, " records to be read and committed"), func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		var committed int64
		for _, offset := range f.committed {
			committed += offset
		}
		return len(f.seen) >= n && committed >= int64(n)
	})
}

// Three members share a topic. One joins late and one leaves, and the node is killed in between.
// Every record arrives, and none that was committed before the kill is delivered again.
func TestGroupOfThreeOutlivesAKill(t *testing.T) {
	t.Parallel()
	for name, balancer := range map[string]kgo.GroupBalancer{"range": kgo.RangeBalancer(), "cooperative": kgo.CooperativeStickyBalancer()} {
		t.Run(name, func(t *testing.T) {
			n := harness.Start(t, "group.initial.rebalance.delay.ms=0")
			const partitions, round = 6, 600
			clustertest.CreateTopic(n.World(), "shared", partitions)
			produce := func(from int) {
				c := clustertest.NewClient(t, n.Address, kgo.RecordPartitioner(kgo.ManualPartitioner()))
				for i := range round {
					r := &kgo.Record{Topic: "shared", Partition: int32(i % partitions), Value: fmt.Append(nil, from+i)}
					check.NoError(t, c.ProduceSync(t.Context(), r).FirstErr())
				}
			}
			f := &followers{t: t, topic: "shared", seen: map[string]int{}, committed: map[int32]int64{}, floor: map[int32]int64{}}
			ctx, cancel := context.WithCancel(context.Background())
			leaving, leave := context.WithCancel(ctx)
			defer f.members.Wait()
			defer leave()
			defer cancel()
			produce(0)
			f.member(ctx, n.Address, "g", kgo.Balancers(balancer))
			f.member(leaving, n.Address, "g", kgo.Balancers(balancer))
			f.waitFor(round)
			f.member(ctx, n.Address, "g", kgo.Balancers(balancer))
			produce(round)
			f.waitFor(2 * round)

			n.Kill()
			f.mu.Lock()
			f.floor = maps.Clone(f.committed)
			f.mu.Unlock()
			n.Restart()
			produce(2 * round)
			f.waitFor(3 * round)
			leave()
			produce(3 * round)
			f.waitFor(4 * round)
			cancel()
			f.members.Wait()

			// All is committed, and read back so.
			n.Kill()
			n.Restart()
			for partition, offset := range clustertest.CommittedOffsets(n.World(), "g", "shared", partitions) {
				if want := int64(4 * round / partitions); offset != want {
					t.Errorf("partition %d is committed up to %d, want %d", partition, offset, want)
				}
			}
		})
	}
}
