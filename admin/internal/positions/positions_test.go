package positions

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

var ordersID = protocol.UUID{1}

// feed replays one record of a producer's transaction, or outside any for producer 0.
func feed(t *testing.T, r replayer, offset int, producer int64, control bool, rec batch.Record) error {
	builder := batch.NewBuilder(batch.Options{BaseOffset: int64(offset), Producer: &batch.Producer{ID: producer}, Transactional: producer != 0, Control: control})
	builder.Append(rec)
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return r.replay(b, rec)
}

func offsetRecord(offset int64, id protocol.UUID) batch.Record {
	return batch.Record{
		Key:   (&kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "orders"}).AppendTo(nil),
		Value: (&kmsg.OffsetCommitValue{Version: 4, Offset: offset, TopicID: id}).AppendTo(nil),
	}
}

// result is the only position, or −1. The point lists producer 9 as committing.
func result(r replayer) int64 {
	return append(r.finish(func(id int64) bool { return id == 9 }), Position{Offset: -1})[0].Offset
}

// Each word of a script is PRODUCER:OFFSET or PRODUCER:ACTION.
func TestCommittedOffsets(t *testing.T) {
	for script, want := range map[string]int64{
		"0:5 0:3":                   3,
		"0:5 0:delete":              -1,
		"0:5 0:namesake":            -1,
		"1:6 1:commit":              6,
		"0:5 1:6 1:abort 1:commit":  5,
		"0:5 1:6":                   5,
		"0:5 9:6":                   6,
		"9:6 0:5":                   5,
		"1:6 0:delete 1:commit":     -1,
		"1:6 2:7 2:commit 1:commit": 7,
		"1:6 2:7 2:abort 1:commit":  6,
	} {
		r := newOffsets(map[string]protocol.UUID{"orders": ordersID})
		for i, word := range strings.Fields(script) {
			action := word[2:]
			rec, ok := map[string]batch.Record{
				"abort": {Key: []byte{0, 0, 0, 0}}, "commit": {Key: []byte{0, 0, 0, 1}},
				"delete": {Key: offsetRecord(0, ordersID).Key}, "namesake": offsetRecord(8, protocol.UUID{2}),
			}[action]
			if !ok {
				rec = offsetRecord(int64(action[0]-'0'), ordersID)
			}
			if err := feed(t, r, i, int64(word[0]-'0'), action == "abort" || action == "commit", rec); err != nil {
				t.Fatal(err)
			}
		}
		if got := result(r); got != want {
			t.Errorf("%s: got offset %d, want %d", script, got, want)
		}
	}
}

func shareRecord(kind int16, start, first, last int64, state int8) batch.Record {
	value := kbin.AppendInt64(make([]byte, 2+8), start)
	if kind == shareSnapshot {
		value = slices.Concat(make([]byte, 4), value, make([]byte, 16))
	}
	value = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendCompactArrayLen(value, 1), first), last)
	return batch.Record{
		Key:   kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString(kbin.AppendInt16(nil, kind), "g"), ordersID), 0),
		Value: append(value, byte(state), 0, 1, 0, 0),
	}
}

func TestShareStartOffsets(t *testing.T) {
	const available = 0
	r := newShares(map[protocol.UUID]string{ordersID: "orders"})
	for i, step := range []struct {
		rec  batch.Record
		want int64
	}{
		{shareRecord(shareSnapshot, 10, 12, 13, acknowledged), 10},
		{shareRecord(shareUpdate, -1, 10, 11, available), 10},
		{shareRecord(shareUpdate, 10, 10, 11, archived), 14},
		{shareRecord(shareUpdate, 20, 22, 22, acknowledged), 20},
		{shareRecord(shareSnapshot, 3, 3, 3, available), 3},
		{batch.Record{Key: shareRecord(shareSnapshot, 0, 0, 0, 0).Key}, -1},
	} {
		if err := feed(t, r, i, 0, false, step.rec); err != nil || result(r) != step.want {
			t.Errorf("record %d: got start offset %d and error %v, want %d", i, result(r), err, step.want)
		}
	}
}

func TestPositionsFromBeforeAnUncleanElectionAreLowered(t *testing.T) {
	partition := &record.Partition{TopicID: ordersID, UncleanElections: []record.UncleanElection{{LeaderEpoch: 3, From: 100}}}
	delta := imagetest.Delta(t, metadata.Empty(), &record.Topic{Name: "orders", TopicID: ordersID}, partition)
	for epoch, want := range map[protocol.LeaderEpoch]int64{0: 100, 3: 200} {
		value := kmsg.OffsetCommitValue{Version: 4, Offset: 200, LeaderEpoch: -1}
		clusterstate.SetLossEpoch(&value, epoch)
		update := shareRecord(shareUpdate, 200, 300, 300, acknowledged)
		update.Value[9] = byte(epoch) // the last byte of the leader epoch
		for r, rec := range map[replayer]batch.Record{
			newOffsets(map[string]protocol.UUID{"orders": ordersID}): {Key: offsetRecord(0, ordersID).Key, Value: value.AppendTo(nil)},
			newShares(map[protocol.UUID]string{ordersID: "orders"}):  update,
		} {
			if err := feed(t, r, 0, 0, false, rec); err != nil {
				t.Fatal(err)
			}
			if got := r.finish(nil)[0].OffsetIn(delta.Apply(1, 1, 0)); got != want {
				t.Errorf("%T: a position from leader epoch %d is restored as %d, want %d", r, epoch, got, want)
			}
		}
	}
}

func FuzzReplay(f *testing.F) {
	for _, rec := range []batch.Record{offsetRecord(1, ordersID), shareRecord(shareSnapshot, 1, 1, 2, archived), shareRecord(shareUpdate, 1, 3, 4, archived)} {
		f.Add(rec.Key, rec.Value, false)
	}
	f.Fuzz(func(t *testing.T, key, value []byte, control bool) {
		for _, r := range []replayer{newOffsets(map[string]protocol.UUID{"orders": ordersID}), newShares(map[protocol.UUID]string{ordersID: "orders"})} {
			if err := feed(t, r, 0, 9, control, batch.Record{Key: key, Value: value}); err != nil && result(r) != -1 {
				t.Errorf("a record that failed with %v has set a position", err)
			}
		}
	})
}
