//go:build integration

package upgrade

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// groupSettings give the coordinators' topics one partition with so many replicas. The
// sessions are long enough for members to stay silent while Kafka starts.
func groupSettings(replicas int, more ...string) []string {
	settings := grouptest.Settings(
		"offsets.topic.num.partitions=1", fmt.Sprint("offsets.topic.replication.factor=", replicas),
		"share.coordinator.state.topic.num.partitions=1", fmt.Sprint("share.coordinator.state.topic.replication.factor=", replicas),
		"share.coordinator.state.topic.min.isr=1", "auto.create.topics.enable=false", "auto.leader.rebalance.enable=false",
	)
	for _, t := range grouptest.Types {
		settings = append(settings, fmt.Sprintf("group.%s.max.session.timeout.ms=600000", t), fmt.Sprintf("group.%s.session.timeout.ms=600000", t))
	}
	return append(settings, more...)
}

// histories together write every type of record of consumer, share and streams groups.
// Each needs a topic of its name with two partitions, and has a group of that name. It calls
// pause wherever the coordinator may change, and deletes the group at the end.
var histories = []struct {
	name string
	run  func(h history, name string)
}{
	{"consumer", consumerHistory},
	{"regex", regexHistory},
	{"static", staticHistory},
	{"migrating", migrationHistory},
	{"share", shareHistory},
	{"streams", streamsHistory},
}

// history is the cluster on which a history runs.
type history struct {
	*harness.World
	pause func()
}

func (h history) mustHaveCommitted(group string, want int64) {
	h.T.Helper()
	if got := h.Committed(group); got != want {
		h.T.Errorf("group %s has offset %d, want %d", group, got, want)
	}
}

func consumerHistory(h history, name string) {
	a := grouptest.New(h.World, grouptest.Consumer, name, "a", name)
	a.Assignor, a.Rack = "range", "east"
	grouptest.Settle(2, a)
	a.Commit(name, 1)
	b := grouptest.Join(h.World, grouptest.Consumer, name, "b", name)
	a.Heartbeat()
	h.pause() // a has yet to revoke the partition that b waits for
	grouptest.Settle(2, a, b)
	a.Commit(name, 2)
	a.Leave()
	h.pause()
	grouptest.Settle(2, b)
	b.Leave()
	h.mustHaveCommitted(name, 2)
	grouptest.Delete(h.World, name)
}

func regexHistory(h history, name string) {
	a := grouptest.New(h.World, grouptest.Consumer, name, "a")
	a.Regex = name + ".*"
	grouptest.Settle(2, a)
	a.Commit(name, 1)
	h.pause()
	grouptest.Settle(2, a)
	a.Leave()
	h.mustHaveCommitted(name, 1)
	grouptest.Delete(h.World, name)
}

func staticHistory(h history, name string) {
	a, b := grouptest.New(h.World, grouptest.Consumer, name, "a", name), grouptest.New(h.World, grouptest.Consumer, name, "b", name)
	a.InstanceID, b.InstanceID = "instance", "instance"
	grouptest.Settle(2, a)
	a.Commit(name, 1)
	epoch := a.Epoch
	a.Suspend()
	h.pause()
	b.Heartbeat()
	h.pause() // b has replaced a
	if grouptest.Settle(2, b); b.Epoch != epoch {
		h.T.Errorf("the replacement of a static member moved the epoch from %d to %d", epoch, b.Epoch)
	}
	b.Leave()
	h.mustHaveCommitted(name, 1)
	grouptest.Delete(h.World, name)
}

func migrationHistory(h history, name string) {
	h.Commit(name, name, 1)
	classic := grouptest.JoinClassic(h.World, name, name)
	a := grouptest.New(h.World, grouptest.Consumer, name, "a", name)
	a.Heartbeat()
	h.pause() // the group is upgraded
	classic.Settle(1)
	grouptest.Settle(1, a)
	a.Leave()
	// Kafka does not store that a downgraded group must rebalance, so a move must come after that.
	classic.Settle(2)
	h.pause()
	classic.Settle(2)
	classic.Leave()
	h.mustHaveCommitted(name, 1)
	grouptest.Delete(h.World, name)
}

func shareHistory(h history, name string) {
	grouptest.Configure(h.World, name, "share.auto.offset.reset", "earliest")
	produceBatch(h.World, name, 4)
	a := grouptest.New(h.World, grouptest.Share, name, "a", name)
	a.Rack = "east"
	grouptest.Settle(2, a)
	a.Acquire(name)
	a.Acknowledge(name, 0, grouptest.Accept, grouptest.Release, grouptest.Reject, grouptest.Accept)
	h.pause()
	if got := a.Acquire(name); len(got) != 1 || got[1] != 2 {
		h.T.Errorf("the delivery counts by offset are %v, want a second delivery of offset 1 only", got)
	}
	a.Acknowledge(name, 1, grouptest.Accept)
	a.Leave()
	h.pause()
	grouptest.Delete(h.World, name)
}

func streamsHistory(h history, name string) {
	grouptest.Configure(h.World, name, "streams.num.standby.replicas", "1")
	a := grouptest.New(h.World, grouptest.Streams, name, "a", name)
	a.Rack = "east"
	a.Heartbeat()
	// Heartbeats between the creation of the two internal topics would add an epoch.
	h.Leader(name + "-repartition")
	h.Leader(name + "-changelog")
	grouptest.Settle(4, a)
	a.Commit(name, 1)
	b := grouptest.Join(h.World, grouptest.Streams, name, "b", name)
	a.Heartbeat()
	h.pause() // a has yet to revoke the tasks that b waits for
	grouptest.Settle(4, a, b)
	a.Leave()
	h.pause()
	grouptest.Settle(4, b)
	b.Leave()
	h.mustHaveCommitted(name, 1)
	grouptest.Delete(h.World, name)
}

// produceBatch writes one batch of count records to a topic's first partition.
func produceBatch(w *harness.World, topic string, count int) {
	w.T.Helper()
	client := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	defer client.Close()
	promise := kgo.AbortingFirstErrPromise(client)
	for range count {
		client.Produce(w.Within(), &kgo.Record{Topic: topic, Value: []byte("value")}, promise.Promise())
	}
	if err := errors.Join(client.Flush(w.Within()), promise.Err()); err != nil {
		w.T.Fatalf("produce to %s: %v", topic, err)
	}
}
