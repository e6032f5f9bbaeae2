package inflight

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/protocol"
)

// world is a share partition whose leader and coordinator fail, with what its consumers know.
type world struct {
	t      *testing.T
	random *rand.Rand
	rules  Rules
	now    time.Time
	log    []LogBatch

	machine *sharestate.Machine
	records []coordinator.Record
	delayed []sharestate.State // writes that timed out, and may arrive at any time
	epoch   protocol.LeaderEpoch
	w       *Window

	holder map[int64]string // of each lock that the current window has granted
	// accepted waits for the next write, and confirmed has been written.
	accepted, confirmed map[int64]bool
	// mayEnd has the records that were accepted or rejected, or have reached the delivery limit.
	mayEnd map[int64]bool
}

// A record whose acceptance was confirmed is never delivered again, no record has two holders,
// and every record is delivered until it is acknowledged or reaches the delivery limit.
func TestDeliveryGuaranteesHoldThroughFailovers(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range 300 {
				w.step()
			}
			w.drain()
		})
	}
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(0, 0), confirmed: map[int64]bool{}, mayEnd: map[int64]bool{}}
	w.rules = Rules{LockDuration: 10 * time.Second, DeliveryLimit: 2 + int16(seed%5), MaxInFlight: 5 + w.random.Int64N(40), Renew: true, DeadLetters: seed%2 == 0}
	for next := int64(0); next < 200; {
		if w.random.IntN(8) == 0 {
			next += w.random.Int64N(10)
		}
		b := LogBatch{next, next + w.random.Int64N(8), w.random.IntN(6) == 0}
		w.log, next = append(w.log, b), b.Last+1
	}
	w.loadCoordinator()
	w.call(sharestate.Initialize, sharestate.State{})
	w.loadLeader()
	return w
}

func (w *world) loadCoordinator() {
	w.machine = sharestate.NewMachine(sharestate.Config{
		UpdatesPerSnapshot: 7, Memory: statelimit.New(1 << 20), Exists: func(sharestate.Partition) bool { return true },
	}, zerolog.Nop())
	for _, r := range w.records {
		w.machine.Replay(r)
	}
}

func (w *world) call(op sharestate.Operation, state sharestate.State) coordinator.Reply {
	out := w.machine.Handle(w.now, 1, sharestate.Request{Operation: op, Key: sharestate.Key{Group: "g"}, State: state})
	for _, r := range out.Records {
		w.records = append(w.records, r)
		w.machine.Replay(r)
	}
	return out.Replies[0]
}

func (w *world) loadLeader() {
	w.w = Load(w.call(sharestate.Read, sharestate.State{LeaderEpoch: w.epoch}).Answer.(sharestate.State), w.rules)
	w.holder, w.accepted = map[int64]string{}, map[int64]bool{}
}

func (w *world) step() {
	member := string(rune('a' + w.random.IntN(3)))
	switch n := w.random.IntN(100); {
	case n < 35:
		w.fetch(member)
	case n < 65:
		w.acknowledge(member, func() int8 { return []int8{Accept, Accept, Release, Release, Reject, Renew}[w.random.IntN(6)] })
	case n < 80:
		w.write()
	case n < 83:
		w.w.ReleaseMember(member, w.rules)
		for offset, holder := range w.holder {
			if holder == member {
				delete(w.holder, offset)
			}
		}
	case n < 86:
		w.expireAll()
	case n < 90: // a write times out, and the same leader or another loads the state
		c := w.w.TakeChanges()
		w.delayed = append(w.delayed, sharestate.State{LeaderEpoch: w.epoch, StartOffset: c.StartOffset, Complete: c.Complete, Batches: c.Batches})
		w.epoch += protocol.LeaderEpoch(w.random.IntN(2))
		w.loadLeader()
	case n < 92:
		w.loadCoordinator()
	case len(w.delayed) > 0:
		w.call(sharestate.Write, w.delayed[w.random.IntN(len(w.delayed))])
	}
}

func (w *world) expireAll() {
	w.now = w.now.Add(w.rules.LockDuration)
	if expired, next := w.w.Expire(w.now, w.rules); expired != int64(len(w.holder)) || !next.IsZero() {
		w.t.Fatalf("%d locks expired and the next does at %v, but consumers held %d", expired, next, len(w.holder))
	}
	clear(w.holder)
}

func (w *world) fetch(member string) {
	d := Demand{Member: member, MaxRecords: 1 + w.random.Int64N(12), BatchSize: 5, Strict: w.random.IntN(2) == 0}
	from, to, ok := w.w.Plan(d, w.rules)
	if !ok {
		return
	}
	if w.random.IntN(4) == 0 {
		w.step() // another request overtakes the read
		if from > w.w.end {
			return // the window is a new one
		}
	}
	count := int64(0)
	for _, r := range w.w.Acquire(w.now, d, w.rules, from, read(w.log, from, to)) {
		for offset := r.First; offset <= r.Last; offset++ {
			if w.confirmed[offset] || w.holder[offset] != "" || !w.visible(offset) || r.DeliveryCount > w.rules.DeliveryLimit {
				w.t.Fatalf("%s got offset %d in %v: confirmed=%t holder=%q visible=%t", member, offset, r, w.confirmed[offset], w.holder[offset], w.visible(offset))
			}
			w.holder[offset], w.mayEnd[offset] = member, w.mayEnd[offset] || r.DeliveryCount == w.rules.DeliveryLimit
			count++
		}
	}
	if d.Strict && count > d.MaxRecords {
		w.t.Fatalf("%s got %d records, want at most %d", member, count, d.MaxRecords)
	}
}

func (w *world) visible(offset int64) bool {
	return slices.ContainsFunc(w.log, func(b LogBatch) bool { return b.First <= offset && offset <= b.Last && !b.Hidden })
}

func (w *world) acknowledge(member string, choose func() int8) {
	var acks []Ack
	for offset := w.w.start; offset < w.w.end; offset++ {
		if w.holder[offset] != member {
			continue
		}
		kind := choose()
		if n := len(acks) - 1; n >= 0 && acks[n].Last+1 == offset {
			acks[n].Last, acks[n].Types = offset, append(acks[n].Types, kind)
		} else {
			acks = append(acks, Ack{offset, offset, []int8{kind}})
		}
		if kind != Renew {
			delete(w.holder, offset)
		}
		w.accepted[offset], w.mayEnd[offset] = kind == Accept, w.mayEnd[offset] || kind == Accept || kind == Reject
	}
	if err := w.w.Acknowledge(w.now, member, w.rules, acks); err != nil {
		w.t.Fatalf("%s acknowledges what it holds, %v: %v", member, acks, err)
	}
}

func (w *world) write() {
	if w.w.Dirty() {
		c := w.w.TakeChanges()
		if err := w.call(sharestate.Write, sharestate.State{LeaderEpoch: w.epoch, StartOffset: c.StartOffset, Complete: c.Complete, Batches: c.Batches}).Err; err != nil {
			w.t.Fatal(err)
		}
		w.w.Archive(c.DeadLetters)
	}
	for offset, accepted := range w.accepted {
		w.confirmed[offset] = w.confirmed[offset] || accepted
	}
	clear(w.accepted)
}

// drain consumes the rest without faults.
func (w *world) drain() {
	w.expireAll()
	end := w.log[len(w.log)-1].Last + 1
	for round := 0; w.w.start < end || w.w.Dirty(); round++ {
		if round > 1000 {
			w.t.Fatalf("stuck at offset %d with %v", w.w.start, w.w.runs)
		}
		for _, r := range fetch(w.w, w.now, Demand{Member: "a", MaxRecords: 20}, w.rules, w.log) {
			for offset := r.First; offset <= r.Last; offset++ {
				if w.holder[offset] = "a"; w.confirmed[offset] {
					w.t.Fatalf("offset %d was delivered after its acceptance was confirmed", offset)
				}
			}
		}
		w.acknowledge("a", func() int8 { return Accept })
		w.write()
	}
	for offset := range end {
		if w.visible(offset) && !w.mayEnd[offset] {
			w.t.Errorf("offset %d disappeared without an acknowledgement", offset)
		}
	}
	if stored := w.call(sharestate.ReadSummary, sharestate.State{}).Answer.(sharestate.State); stored.StartOffset != end {
		w.t.Errorf("the stored start offset is %d, want %d", stored.StartOffset, end)
	}
}
