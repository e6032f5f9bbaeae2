package inflight

import (
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
)

func TestWindowReturnsTheMemoryOfItsRuns(t *testing.T) {
	const records = 60_000
	now, rules := time.Unix(0, 0), Rules{LockDuration: time.Second, DeliveryLimit: 5, MaxInFlight: 2000, Renew: true}
	w := Load(sharestate.State{}, rules)
	fetch(w, now, Demand{Member: "m", MaxRecords: 1}, rules, []LogBatch{{Last: records - 1}})
	var acks []Ack
	for offset := int64(0); offset < records; offset += 2 {
		acks = append(acks, Ack{offset, offset, []int8{Renew}})
	}
	if err := w.Acknowledge(now.Add(time.Millisecond), "m", rules, acks); err != nil {
		t.Fatal(err)
	}
	held := func() int64 { return int64(cap(w.runs)+cap(w.spare)) * int64(unsafe.Sizeof(run{})) }
	if len(w.runs) != records || w.Bytes() < held() || Growth(acks) < held() {
		t.Errorf("%d runs hold %d bytes, of which %d are counted and %d were expected", len(w.runs), held(), w.Bytes(), Growth(acks))
	}
	w.Expire(now.Add(time.Minute), rules)
	if w.TakeChanges(); held() > 4096 || w.Locked() {
		t.Errorf("%d runs still hold %d bytes", len(w.runs), held())
	}
	if growth := Growth([]Ack{{0, records - 1, slices.Repeat([]int8{Accept}, records)}}); growth != 0 {
		t.Errorf("accepting all records takes %d bytes", growth)
	}
}
