package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	shareGroup   = "queue"
	shareMembers = 3
	shareLock    = 2 * time.Second
	// shareDeliveries is the limit at which a broker archives a record.
	shareDeliveries = 10
	// The acknowledge types of KIP-932.
	accept, release = 1, 2
)

// shareSettings are the broker configs of share groups. The checks of safe topics expect every
// record to stay, so the share coordinator does not prune its topic.
var shareSettings = settings{
	"group.share.session.timeout.ms":        ms(memberTimeout),
	"group.share.min.session.timeout.ms":    "1000",
	"group.share.heartbeat.interval.ms":     ms(memberHeartbeat),
	"group.share.min.heartbeat.interval.ms": "100",

	"group.share.record.lock.duration.ms":     ms(shareLock),
	"group.share.min.record.lock.duration.ms": "1000",
	"group.share.delivery.count.limit":        fmt.Sprint(shareDeliveries),

	"share.coordinator.state.topic.num.partitions":           "1",
	"share.coordinator.snapshot.update.records.per.snapshot": "5",
	"share.coordinator.load.buffer.size":                     "1024",
	"share.coordinator.state.topic.prune.interval.ms":        ms(time.Hour),
}

// queue is a share group that consumes the teamTopics, and the checks of what it gets. It belongs
// to the driver.
type queue struct {
	w       *world
	joins   int
	records map[recordKey]*queuedRecord
	// values holds those of the records that members have acquired.
	values map[string]bool
	done   bool
}

type recordKey struct {
	key
	offset int64
}

// queuedRecord is a record that a member has acquired.
type queuedRecord struct {
	deliveries int16 // the highest count that a member has seen
	accepted   bool  // a member has sent its acceptance
	// confirmedAt is when a broker confirmed that, and confirmedIn is at least its leader epoch.
	confirmedAt time.Time
	confirmedIn protocol.LeaderEpoch
}

func startQueue(w *world) *queue {
	q := &queue{w: w, records: map[recordKey]*queuedRecord{}, values: map[string]bool{}}
	for range shareMembers {
		w.act(func(a *actor) {
			for ; !a.ended && !q.done; a.sleep(100*time.Millisecond, time.Second) {
				if q.startsAtEarliest() {
					q.runMember(a)
				}
			}
		})
	}
	return q
}

// startsAtEarliest sets the group's config, and reports whether all brokers that run have it.
func (q *queue) startsAtEarliest() bool {
	const name = "share.auto.offset.reset"
	isSet := func(img *metadata.Image) bool {
		_, ok := img.ConfigsOf(metadata.Resource{Type: metadata.ResourceGroup, Name: shareGroup})(name)
		return ok
	}
	if !isSet(q.w.check.newestImage()) {
		q.w.load.setConfig(q.w.load.anyBroker(), kmsg.ConfigResourceTypeGroupConfig, shareGroup, name, new("earliest"))
		return false
	}
	for _, n := range q.w.brokers() {
		if n.listens(protocol.BrokerListener) != 0 && !isSet(n.running().broker.Image()) {
			return false
		}
	}
	return true
}

// runMember joins the group, and consumes until a heartbeat fails. The member never says that it leaves.
func (q *queue) runMember(a *actor) {
	q.joins++
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: shareGroup, MemberID: fmt.Sprintf("sharer%03d", q.joins), SubscribedTopicNames: teamTopics}
	var assigned []key
	for ; !a.ended && !q.done; a.sleep(20*time.Millisecond, memberHeartbeat) {
		coordinator, _ := q.w.leaderOf(protocol.OffsetsTopic, 0)
		resp, ok := a.call(coordinator, req).(*kmsg.ShareGroupHeartbeatResponse)
		if !ok || resp.ErrorCode != 0 {
			return
		}
		req.MemberEpoch = resp.MemberEpoch
		if resp.Assignment != nil {
			assigned = nil
			for _, t := range resp.Assignment.TopicPartitions {
				for _, partition := range t.Partitions {
					assigned = append(assigned, key{t.TopicID, partition})
				}
			}
		}
		if len(assigned) > 0 {
			q.runSession(a, req.MemberID, assigned[q.w.rng.IntN(len(assigned))])
		}
	}
}

// runSession acquires and acknowledges records of one partition. It ends by closing its connection,
// which releases what the member still holds.
func (q *queue) runSession(a *actor, member string, k key) {
	w := q.w
	topic, _ := w.check.newestImage().TopicByID(k.topic)
	leader, _ := w.leaderOf(topic.Name, k.partition)
	if leader == nil {
		return
	}
	c := w.connect(leader)
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	for epoch := int32(0); epoch < 6; epoch += 2 {
		acquired := q.acquire(a, c, member, epoch, topic.Name, k)
		if len(acquired) == 0 {
			return
		}
		if !w.load.stopped {
			switch w.rng.IntN(30) {
			case 0:
				return
			case 1:
				a.sleep(shareLock, shareLock+time.Second)
			}
		}
		if !q.acknowledge(a, c, member, epoch+1, topic.Name, k, acquired) {
			return
		}
	}
}

// acquire returns the offsets that one ShareFetch gets. None may be a record whose acceptance was
// confirmed before, except at a leader that has yet to learn of its successor.
func (q *queue) acquire(a *actor, c *conn, member string, epoch int32, topic string, k key) (offsets []int64) {
	w, l := q.w, c.to.running()
	if l == nil {
		return nil
	}
	known, ok := l.broker.Image().Partition(protocol.TopicPartition{Topic: topic, Partition: k.partition})
	if !ok {
		return nil
	}
	// An empty response ends the session, so the wait must cover the leader's read of the share state.
	sent, maxWaitMs := time.Now(), int32(150+3*w.mix.roundTrip.Milliseconds())
	resp, ok := a.callOn(c, &kmsg.ShareFetchRequest{
		GroupID: new(shareGroup), MemberID: &member, ShareSessionEpoch: epoch, MaxWaitMillis: maxWaitMs, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 40, BatchSize: 40,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: k.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: k.partition}}}},
	}).(*kmsg.ShareFetchResponse)
	if !ok || resp.ErrorCode != 0 || len(resp.Topics) == 0 {
		return nil
	}
	p, delivered := resp.Topics[0].Partitions[0], map[int64]string{}
	w.check.mu.Lock()
	defer w.check.mu.Unlock()
	w.check.each(p.Records, func(offset int64, value string) {
		if !w.mix.losesRecords() {
			w.check.is(k, topic, offset, value)
		}
		delivered[offset] = value
	})
	for _, span := range p.AcquiredRecords {
		for offset := span.FirstOffset; offset <= span.LastOffset; offset++ {
			r := q.records[recordKey{k, offset}]
			value, isDelivered := delivered[offset]
			q.values[value] = true
			switch {
			case !isDelivered:
				w.failf("a share consumer acquires offset %d of %s-%d without its record", offset, topic, k.partition)
				return nil
			case r == nil:
				r = new(queuedRecord)
				q.records[recordKey{k, offset}] = r
			case !r.confirmedAt.IsZero() && r.confirmedAt.Before(sent) && r.confirmedIn <= known.LeaderEpoch && !w.mix.losesRecords():
				w.failf("node %d delivers offset %d of %s-%d to a share consumer, although it was accepted", c.to.id, offset, topic, k.partition)
			default:
				w.check.redelivered++
			}
			r.deliveries, offsets = max(r.deliveries, span.DeliveryCount), append(offsets, offset)
		}
	}
	return offsets
}

// acknowledge accepts most records and releases the others. It reports whether the broker has confirmed that.
func (q *queue) acknowledge(a *actor, c *conn, member string, epoch int32, topic string, k key, offsets []int64) bool {
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: k.partition}
	var accepted []*queuedRecord
	for _, offset := range offsets {
		r, kind := q.records[recordKey{k, offset}], int8(release)
		if r.deliveries > 1 || q.w.rng.IntN(10) > 0 {
			r.accepted, accepted, kind = true, append(accepted, r), accept
		}
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind},
		})
	}
	resp, ok := a.callOn(c, &kmsg.ShareAcknowledgeRequest{
		GroupID: new(shareGroup), MemberID: &member, ShareSessionEpoch: epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: k.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}).(*kmsg.ShareAcknowledgeResponse)
	if !ok || resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}
	newest, _ := q.w.check.newestImage().Partition(protocol.TopicPartition{Topic: topic, Partition: k.partition})
	for _, r := range accepted {
		r.confirmedAt, r.confirmedIn = time.Now(), newest.LeaderEpoch
	}
	q.w.check.shareAccepted += len(accepted)
	return true
}

// awaitDrained requires the members to accept every record of the healed cluster. The exception is
// a record that may have used up its deliveries, some of which a member never sees.
func (q *queue) awaitDrained() {
	// A backlog takes about a round trip for each record, because the fetches are small, and a member changes its partition often.
	backlog := max(0, q.w.check.counts.acknowledged-len(q.records))
	q.w.load.ledger.settleWithin(settlingLimit+time.Duration(backlog)*q.w.mix.roundTrip, func(*actor) string {
		for _, name := range teamTopics {
			topic, _ := q.w.check.newestImage().Topic(name)
			for p := range topic.Partitions() {
				k := key{topic.ID, p.ID}
				for offset := range q.w.check.committedEnd(k) {
					if r := q.records[recordKey{k, offset}]; r == nil || !r.accepted && r.deliveries < shareDeliveries/2 {
						return fmt.Sprintf("no share consumer has accepted offset %d of %s-%d: %+v", offset, name, p.ID, r)
					}
				}
			}
		}
		return q.w.check.missing()
	})
	q.done = true
	q.w.drive(2*clientTimeout, nil) // the last acknowledgements are replicated
	q.w.drive(time.Minute, q.w.check.whole)
}
