package group

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
)

// randomOffsetsLog has commits, tombstones and transactions of one group.
func randomOffsetsLog(rng *rand.Rand) (log []coordinator.Record) {
	for i := range int64(24) {
		r := offsetRecord("g", "t", rng.Int32N(2), offset{offset: i, expireMs: -1})
		switch rng.IntN(8) {
		case 0:
			r.Value = nil
		case 1:
			r = groupTombstone("g")
		case 2:
			r = foundedRecord(&group{name: "g", sinceMs: i})
		case 3, 4:
			r = coordinator.Record{Key: []byte{0, 0, 0, byte(rng.IntN(2))}, Value: make([]byte, 6), Control: true}
			fallthrough
		case 5, 6:
			r.Transactional, r.ProducerID = true, 1+rng.Int64N(2)
		}
		r.Offset = i
		log = append(log, r)
	}
	return log
}

// removable reports whether a cleaner may remove record i.
func removable(log []coordinator.Record, i int) bool {
	outcome := func(i int) (committed, aborted bool) {
		for _, r := range log[i:] {
			if r.Control && r.ProducerID == log[i].ProducerID {
				return r.Key[3] == 1, r.Key[3] == 0
			}
		}
		return !log[i].Transactional, false
	}
	if log[i].Control {
		for _, r := range slices.Backward(log[:i]) {
			if r.ProducerID == log[i].ProducerID {
				return r.Control
			}
		}
		return true
	}
	sameKey := func(r coordinator.Record) bool { return bytes.Equal(r.Key, log[i].Key) }
	for j := i + 1; j < len(log); j++ {
		if committed, _ := outcome(j); committed && sameKey(log[j]) {
			return true
		}
	}
	_, aborted := outcome(i)
	return aborted || log[i].Value == nil && !slices.ContainsFunc(log[:i], sameKey)
}

func TestEveryCompactedFormLoadsTheSameState(t *testing.T) {
	load := func(log []coordinator.Record) string {
		m := NewMachine(Config{}, zerolog.Nop())
		for _, r := range log {
			m.Replay(r)
		}
		out := m.Handle(time.Time{}, 1, Fetch{Group: "g", Partitions: []TopicIDPartition{{Topic: "t"}, {Topic: "t", Partition: 1}}})
		found := out.Replies[0].Answer.([]FoundOffset)
		m.ensureGroup("g")
		return fmt.Sprint("offsets ", found[0].Offset, found[1].Offset, ", group record ", m.groups["g"].sinceMs)
	}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		log := randomOffsetsLog(rng)
		want := load(log)
		for try := 0; try < 100 && len(log) > 0; try++ {
			if i := rng.IntN(len(log)); removable(log, i) {
				removed := log[i].Offset
				if log = slices.Delete(log, i, i+1); load(log) != want {
					t.Fatalf("seed %d, without offset %d: %s; want %s", seed, removed, load(log), want)
				}
			}
		}
	}
}
