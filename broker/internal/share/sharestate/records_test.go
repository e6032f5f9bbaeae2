package sharestate

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// kafkaRecords returns a log that Kafka 4.4.0 wrote.
func kafkaRecords(t testing.TB) (records []coordinator.Record) {
	log, err := os.ReadFile("testdata/kafka/share-state.log")
	for err == nil && len(log) > 0 {
		var b batch.Batch
		if b, log, err = batch.Next(log); err == nil {
			err = b.Each(func(r batch.Record) error {
				records = append(records, coordinator.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
				return nil
			})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func newTestMachine() *Machine {
	return NewMachine(Config{UpdatesPerSnapshot: 500, Memory: statelimit.New(1 << 30), Exists: func(Partition) bool { return true }}, zerolog.Nop())
}

func TestRequestsProduceKafkasRecords(t *testing.T) {
	m, seen := newTestMachine(), make(map[Operation]bool)
	for i, want := range kafkaRecords(t) {
		kind, key, _ := decodeKey(want.Key)
		r, nowMs := Request{Operation: Delete, Key: key}, int64(0)
		if want.Value != nil && kind == snapshotType {
			v, _ := grouprecord.Decode[snapshotValue](want.Value)
			r.Operation, r.State, nowMs = Initialize, State{StateEpoch: v.StateEpoch, StartOffset: v.StartOffset}, v.CreateTimestamp
		} else if want.Value != nil {
			v, _ := grouprecord.Decode[updateValue](want.Value)
			r.Operation, r.State = Write, State{m.entries[key].StateEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, v.StateBatches}
		}
		got := m.Handle(time.UnixMilli(nowMs), 1, r).Records
		if len(got) != 1 || !bytes.Equal(got[0].Key, want.Key) || !bytes.Equal(got[0].Value, want.Value) {
			t.Fatalf("record %d, for %+v:\n got %v\nwant %v", i, r, got, want)
		}
		m.Replay(want)
		seen[r.Operation] = true
	}
	if !seen[Initialize] || !seen[Write] || !seen[Delete] {
		t.Errorf("the log covers only %v", seen)
	}
}

func TestParseKey(t *testing.T) {
	const id = "AAAAAAAAAAAAAAAAAAAAAQ"
	for text, valid := range map[string]bool{
		"g:" + id + ":0": true, "a:b:" + id + ":7": true, "g:" + id + ":-1": true,
		"g": false, id + ":0": false, " :" + id + ":0": false, "g:zz:0": false, "g:" + id + ":x": false,
	} {
		if key, ok := ParseKey(text); ok != valid || ok && key.String() != text {
			t.Errorf("ParseKey(%q) = %v, %t", text, key, ok)
		}
	}
}

func TestMergeAgreesWithAnArrayOfOffsets(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var batches, want []Batch
		for range random.IntN(8) {
			first := random.Int64N(20)
			batches = append(batches, Batch{first, first + random.Int64N(6), DeliveryState(random.IntN(5)), int16(random.IntN(3))})
		}
		start := random.Int64N(8) - 1
		for offset := max(start, 0); offset < 26; offset++ {
			merged, covered := Batch{First: offset, Last: offset}, false
			for _, b := range batches {
				if b.First <= offset && offset <= b.Last {
					merged.State, merged.DeliveryCount, covered = max(merged.State, b.State), max(merged.DeliveryCount, b.DeliveryCount), true
				}
			}
			if covered {
				want = appendBatch(want, merged)
			}
		}
		if got := normalize(batches, start); !slices.Equal(got, want) {
			t.Fatalf("%v from %d: got %v, want %v", batches, start, got, want)
		}
	}
}

func FuzzReplay(f *testing.F) {
	for _, r := range kafkaRecords(f) {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		m := newTestMachine()
		m.Replay(coordinator.Record{Key: key, Value: value})
		for key, e := range m.entries {
			reply := m.Handle(time.Now(), 1, Request{Operation: Read, Key: key, State: State{LeaderEpoch: max(0, e.LeaderEpoch)}}).Replies[0]
			if e.undecodable && key.Index >= 0 && protocol.CodeOf(reply.Err) != protocol.ErrUnknownServerError {
				t.Errorf("undecodable state was served: %+v", reply)
			}
		}
		if m.Release(); m.cfg.Memory.Used() != 0 {
			t.Errorf("%d bytes are still in use", m.cfg.Memory.Used())
		}
	})
}
