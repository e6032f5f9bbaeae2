package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// feedTopic has one partition, which the share group reads too.
const feedTopic = "safe1"

// feed is a producer of plain records, and the groups that must not skip any after an outage.
type feed struct {
	w       *world
	key     key
	records []feedRecord // the acknowledged ones
	readers []*feedReader
}

type feedRecord struct {
	value  string
	offset int64
	sent   time.Time
}

// feedReader is the only consumer of a group. It knows nothing of leader epochs, and waits while its
// position is beyond the end of the log.
type feedReader struct {
	*actor
	feed  *feed
	group string
	// member is empty for a consumer that starts anew for each poll. A member keeps its position.
	member    string
	epoch     int32
	position  int64 // or -1
	values    map[string]bool
	committed bool
}

func startFeed(w *world) *feed {
	topic, _ := w.check.newestImage().Topic(feedTopic)
	f := &feed{w: w, key: key{topic.ID, 0}, readers: []*feedReader{{group: "restarting"}, {group: "running", member: "reader"}}}
	w.act(f.produce)
	for _, r := range f.readers {
		w.act(func(a *actor) {
			r.actor, r.feed, r.position, r.values = a, f, -1, map[string]bool{}
			for ; !a.ended && !w.load.stopped; a.sleep(10*time.Millisecond, 150*time.Millisecond) {
				if r.heartbeat() && r.locate() {
					r.poll()
				}
			}
		})
	}
	return f
}

func (f *feed) produce(a *actor) {
	for i := 0; !a.ended && !f.w.load.stopped; i++ {
		a.sleep(10*time.Millisecond, 100*time.Millisecond)
		r := feedRecord{value: fmt.Sprint("feed/", i), sent: time.Now()}
		b := batch.NewBuilder(batch.Options{})
		b.Append(batch.Record{Timestamp: r.sent.UnixMilli(), Value: []byte(r.value)})
		records, err := b.Build()
		if err != nil {
			f.w.failf("build a batch: %v", err)
		}
		leader, _ := f.w.leaderOf(feedTopic, 0)
		resp, ok := a.call(leader, produceRequest(feedTopic, f.key, records, -1)).(*kmsg.ProduceResponse)
		if ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			r.offset = resp.Topics[0].Partitions[0].BaseOffset
			f.records = append(f.records, r)
		}
	}
}

// ask sends a request to the group's coordinator, in a version that names topics.
func (r *feedReader) ask(req kmsg.Request) kmsg.Response {
	coordinator, _ := r.w.leaderOf(protocol.OffsetsTopic, 0)
	return r.call(coordinator, upTo{req, min(req.MaxVersion(), 9)})
}

// heartbeat reports whether the consumer may poll.
func (r *feedReader) heartbeat() bool {
	if r.member == "" {
		r.epoch, r.position = -1, -1
		return true
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: r.group, MemberID: r.member, MemberEpoch: r.epoch, RebalanceTimeoutMillis: int32(memberTimeout.Milliseconds()),
		SubscribedTopicNames: []string{feedTopic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	resp, ok := r.ask(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if !ok {
		return false
	}
	switch protocol.Error(resp.ErrorCode) {
	case protocol.None:
		r.epoch = resp.MemberEpoch
		return true
	case protocol.ErrUnknownMemberID, protocol.ErrFencedMemberEpoch:
		r.epoch, r.position = 0, -1
	}
	return false
}

// locate fetches the group's offset if the consumer has no position, and reports whether it has one now.
func (r *feedReader) locate() bool {
	if r.position >= 0 {
		return true
	}
	resp, ok := r.ask(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: r.group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: feedTopic, Partitions: []int32{0}}},
	}}}).(*kmsg.OffsetFetchResponse)
	if ok && resp.Groups[0].ErrorCode == 0 {
		r.position = max(resp.Groups[0].Topics[0].Partitions[0].Offset, 0)
	}
	return r.position >= 0
}

func (r *feedReader) poll() {
	leader, _ := r.w.leaderOf(feedTopic, 0)
	fetched, ok := r.call(leader, fetchRequest(feedTopic, r.feed.key, r.position, -1)).(*kmsg.FetchResponse)
	if !ok || len(fetched.Topics) == 0 {
		return
	}
	records, next := r.w.load.ledger.visible(feedTopic, fetched.Topics[0].Partitions[0], r.position)
	if len(records) == 0 {
		return
	}
	for _, record := range records {
		r.values[record.value] = true
	}
	r.position = next
	resp, ok := r.ask(&kmsg.OffsetCommitRequest{
		Group: r.group, MemberID: r.member, Generation: r.epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: feedTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: next, LeaderEpoch: -1}}}},
	}).(*kmsg.OffsetCommitResponse)
	if !ok {
		return
	}
	switch protocol.Error(resp.Topics[0].Partitions[0].ErrorCode) {
	case protocol.None:
		r.committed = true
	case protocol.ErrUnknownMemberID:
		r.w.check.removedMembers++
	}
}

// uncommitted names a group that has no offset yet.
func (f *feed) uncommitted() string {
	for _, r := range f.readers {
		if !r.committed {
			return fmt.Sprintf("the group %s commits no offset", r.group)
		}
	}
	return ""
}

// behind says so while the producer has not passed the offsets that it had reached before a time.
func (f *feed) behind(since time.Time) string {
	last := f.records[len(f.records)-1]
	if last.sent.Before(since) || slices.ContainsFunc(f.records, func(r feedRecord) bool { return r.offset > last.offset }) {
		return "invariant 27: the producer of the feed does not continue"
	}
	return ""
}

// skipped names a record that was sent between two times, and that a group has not read.
func (f *feed) skipped(since, until time.Time) string {
	for _, record := range f.records {
		if record.sent.Before(since) || record.sent.After(until) {
			continue
		}
		for _, r := range f.readers {
			if !r.values[record.value] {
				return fmt.Sprintf("invariant 27: the group %s has skipped offset %d", r.group, record.offset)
			}
		}
		if !f.w.load.queue.values[record.value] {
			return fmt.Sprintf("invariant 27: the share group has skipped offset %d", record.offset)
		}
	}
	return ""
}

// takeLost forgets the acknowledged records that the log lacks, and returns their offsets.
func (f *feed) takeLost() (offsets []int64) {
	stored := f.w.committedValues(feedTopic, 0)
	f.records = slices.DeleteFunc(f.records, func(r feedRecord) bool {
		if !stored[r.value] {
			offsets = append(offsets, r.offset)
		}
		return !stored[r.value]
	})
	return offsets
}
