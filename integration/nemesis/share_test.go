//go:build integration

package nemesis

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/grouptest"
)

const (
	shareGroup     = "shared"
	shareConsumers = 6
	shareState     = "__share_group_state"
	shareLock      = 5 * time.Second
	// responseTransit is the longest time from the acquisition of a record until a busy client has read the response.
	responseTransit = 500 * time.Millisecond
)

var shareSettings = []string{
	"share.coordinator.state.topic.num.partitions=4",
	"group.share.heartbeat.interval.ms=500", "group.share.min.heartbeat.interval.ms=100",
	"group.share.session.timeout.ms=8000", "group.share.min.session.timeout.ms=1000",
	fmt.Sprint("group.share.record.lock.duration.ms=", shareLock.Milliseconds()), "group.share.min.record.lock.duration.ms=1000",
	"group.share.delivery.count.limit=10",
}

var _ = register(scenario{
	number: 30, name: "share-group", stated: true, settings: shareSettings,
	does: "share consumers accept and release records and are killed, while leaders and coordinators are killed and frozen",
	run: func(w *world) {
		for _, finding := range w.runShareGroup() {
			w.T.Error(finding)
		}
	},
})

var _ = register(scenario{
	number: 111, name: "control-forgotten-acceptances", settings: shareSettings, mutation: "acknowledgements-not-stored",
	does: "scenario 30 with a klamm whose leaders keep acknowledgements only in memory",
	run:  func(w *world) { w.mustFind("record that was accepted twice", w.runShareGroup()) },
})

// shareLoad is the consumers of a share group, and what happened to each record.
type shareLoad struct {
	w         *world
	consumers []*shareConsumer

	mu          sync.Mutex
	records     map[recordAt]*delivery
	redelivered int
	findings    []string
}

type recordAt struct {
	partition int32
	offset    int64
}

type delivery struct {
	// accepting says that a consumer has sent an acceptance, which may have taken effect.
	accepting bool
	// confirmed is when a broker first confirmed an acceptance. It is zero before.
	confirmed time.Time
}

// runShareGroup returns the records that were accepted twice or skipped.
func (w *world) runShareGroup() []string {
	w.T.Helper()
	l := w.startShareLoad()
	for w.next(2 * time.Second) {
		l.replaceConsumer()
		victim := w.leader(w.anyPartition())
		switch fault := w.rand.IntN(10); {
		case fault == 0:
			w.kill(w.brokers()...)
		case fault < 7:
			w.kill(victim)
		default:
			w.freeze(victim)
		}
		w.rest(time.Duration(w.rand.Int64N(int64(2 * session))))
		w.heal()
		w.awaitWhole()
		w.AwaitISR(shareState, w.replicas...)
	}
	return l.finish()
}

func (w *world) startShareLoad() *shareLoad {
	w.T.Helper()
	grouptest.Configure(w.World, shareGroup, "share.auto.offset.reset", "earliest")
	l := &shareLoad{w: w, records: map[recordAt]*delivery{}}
	for range shareConsumers {
		l.consumers = append(l.consumers, l.startConsumer())
	}
	l.awaitAccepted()
	return l
}

func (l *shareLoad) replaceConsumer() {
	seat := l.w.rand.IntN(shareConsumers)
	l.w.fault("kill share consumer %d", seat)
	l.consumers[seat].kill()
	l.consumers[seat] = l.startConsumer()
}

// finish waits until all records are accepted, and returns the first findings.
func (l *shareLoad) finish() []string {
	l.awaitAccepted()
	for _, c := range l.consumers {
		c.kill()
	}
	l.w.T.Logf("%d records, %d redeliveries", len(l.records), l.redelivered)
	return l.findings[:min(len(l.findings), 20)]
}

// awaitAccepted waits until the consumers have accepted all records that the topic has now.
func (l *shareLoad) awaitAccepted() {
	l.w.T.Helper()
	began, ends := time.Now(), l.w.Ends(topic)
	for ; ; l.w.rest(l.w.Pause) {
		l.mu.Lock()
		missing := l.firstUnacceptedLocked(ends)
		overdue := missing != "" && time.Since(began) > 2*settledWithin
		if overdue {
			l.findings = append(l.findings, missing)
		}
		l.mu.Unlock()
		if missing == "" || overdue {
			l.w.T.Logf("waited %v for the share group to reach the ends", time.Since(began).Round(time.Millisecond))
			return
		}
	}
}

func (l *shareLoad) firstUnacceptedLocked(ends []int64) string {
	for p, end := range ends {
		for offset := range end {
			if d := l.records[recordAt{int32(p), offset}]; d == nil || !d.accepting {
				return fmt.Sprintf("a record was skipped: offset %d of partition %d was never accepted; delivered before: %t", offset, p, d != nil)
			}
		}
	}
	return ""
}

// shareConsumer is a franz-go client that acknowledges each poll's records before the next.
type shareConsumer struct {
	l       *shareLoad
	client  *kgo.Client
	plug    *plug
	polling sync.WaitGroup

	mu      sync.Mutex
	results map[int32]bool // whether all of a poll's acknowledgements for a partition succeeded
}

func (l *shareLoad) startConsumer() *shareConsumer {
	c := &shareConsumer{l: l, plug: newPlug(), results: map[int32]bool{}}
	c.client = l.w.NewClient(kgo.Dialer(c.plug.dial), kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(200*time.Millisecond), kgo.ShareAckCallback(c.acknowledged))
	l.w.T.Cleanup(c.kill)
	c.polling.Go(func() {
		for c.plug.ctx.Err() == nil {
			c.poll(c.plug.ctx)
		}
	})
	return c
}

func (c *shareConsumer) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range results {
		ok, seen := c.results[r.Partition]
		c.results[r.Partition] = r.Err == nil && (ok || !seen)
	}
}

// poll releases every tenth record at its first delivery, and accepts the others.
func (c *shareConsumer) poll(ctx context.Context) {
	var accepted []*kgo.Record
	for _, r := range c.client.PollFetches(ctx).Records() {
		if c.l.deliver(recordAt{r.Partition, r.Offset}) {
			r.Ack(kgo.AckAccept)
			accepted = append(accepted, r)
		} else {
			r.Ack(kgo.AckRelease)
		}
	}
	if c.client.FlushAcks(ctx) != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range accepted {
		if c.results[r.Partition] {
			c.l.confirm(r)
		}
	}
	clear(c.results)
}

// deliver records a delivery, and reports whether the consumer is to accept the record.
func (l *shareLoad) deliver(at recordAt) (accept bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.records[at]
	if d == nil {
		l.records[at] = &delivery{accepting: at.offset%10 != 0}
		return l.records[at].accepting
	}
	l.redelivered++
	d.accepting = true
	return true
}

// confirm records a confirmed acceptance, and reports a record that was acquired after an earlier confirmation.
// A second confirmation alone does not show that. A record can wait in the client while its lock expires or is lost
// with a leader epoch, and another consumer accepts it. Like Kafka, the broker then confirms the late acknowledgement
// without any effect if the offset is below the start offset.
func (l *shareLoad) confirm(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.records[recordAt{r.Partition, r.Offset}]
	received := r.AcquisitionDeadline().Add(-shareLock)
	if d.confirmed.IsZero() {
		d.confirmed = time.Now()
	} else if after := received.Sub(d.confirmed); after > responseTransit {
		l.findings = append(l.findings, fmt.Sprintf("offset %d of partition %d was delivered and accepted again, %v after its acceptance was confirmed",
			r.Offset, r.Partition, after.Round(time.Millisecond)))
	}
}

func (c *shareConsumer) kill() {
	c.plug.pull()
	c.polling.Wait()
}
