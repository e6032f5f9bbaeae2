package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// tableTopic is safe, compacted, and has tombstones. The group of that name commits its end offset.
const tableTopic = "table"

// startLoad adds the table's client, and an operator who releases holds.
func (b *backups) startLoad() {
	b.w.act(func(a *actor) {
		for ; !a.ended && !b.w.load.stopped; a.sleep(time.Millisecond, 20*time.Millisecond) {
			b.updateTable(a)
		}
	})
	b.w.act(func(a *actor) {
		for ; !a.ended; a.sleep(time.Second, 2*deleteDelay) {
			b.releaseHolds()
		}
	})
}

func (b *backups) releaseHolds() {
	for _, h := range b.newest.Holds {
		b.w.tiers.must(b.w.tiers.direct.Put(b.w.done, b.open().ReleasedKey(h.PointMs), objectstore.Bytes(nil)))
	}
}

// updateTable sets or deletes two keys, and commits the offset after them.
func (b *backups) updateTable(a *actor) {
	w := b.w
	topic, ok := w.check.newestImage().Topic(tableTopic)
	if !ok {
		return
	}
	var records [2]keyedRecord
	for i := range records {
		w.load.values++
		if records[i].key = fmt.Sprint(w.rng.IntN(1 + w.rng.IntN(30))); w.rng.IntN(3) > 0 {
			records[i].value = fmt.Sprint(w.load.values)
		}
	}
	leader, _ := w.leaderOf(tableTopic, 0)
	resp, ok := a.call(leader, produceRequest(tableTopic, key{topic.ID, 0}, w.keyedBatch(batch.Options{}, records[:]...), -1)).(*kmsg.ProduceResponse)
	if !ok || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		a.sleep(50*time.Millisecond, 200*time.Millisecond)
		return
	}
	end := resp.Topics[0].Partitions[0].BaseOffset + int64(len(records))
	coordinator, _ := w.leaderOf(protocol.OffsetsTopic, 0)
	a.call(coordinator, &kmsg.OffsetCommitRequest{Group: tableTopic, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: tableTopic, TopicID: topic.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: end}},
	}}})
}

// keyedBatch makes a tombstone of each empty value.
func (w *world) keyedBatch(opts batch.Options, records ...keyedRecord) []byte {
	b := batch.NewBuilder(opts)
	for _, r := range records {
		b.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(r.key), Value: append([]byte(nil), r.value...)})
	}
	data, err := b.Build()
	if err != nil {
		w.failf("build a batch: %v", err)
	}
	return data
}
