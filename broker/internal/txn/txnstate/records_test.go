package txnstate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
)

// After any requests and failures, a new coordinator has the state of the old one, and every
// request has had its reply.
func TestReplayRestoresTheState(t *testing.T) {
	for seed := range uint64(100) {
		rng, w := rand.New(rand.NewPCG(seed, 0)), newWorld(math.MaxInt32)
		w.level = int16(1 + seed%2)
		w.run(fmt.Sprintf("stored a 7/%d", lastClientEpoch-seed%5))
		for range 100 {
			id := []string{"a", "b"}[rng.IntN(2)]
			producer := Producer{}
			if x := w.m.transactions[id]; x != nil {
				producer = Producer{x.producer.ID, x.producer.Epoch - int16(rng.IntN(8)/7)}
			}
			request := fmt.Sprintf("%s %d/%d t-%d %s", id, producer.ID, producer.Epoch, rng.IntN(3), []string{"v1", "v2"}[rng.IntN(2)])
			lines := []string{
				"init " + id, "init " + request, "add " + request, "add " + request, "commit " + request, "abort " + request,
				"written " + id, "written " + id, "wait 40000", "writable no", "writable yes", "writable yes", "writable yes",
			}
			w.run(lines[rng.IntN(len(lines))])
			if rng.IntN(20) == 0 {
				w.run("undelivered " + id)
			}
		}
		if w.run("wait 100"); strings.Count(w.out.String(), "reply ") != int(w.tokens) {
			t.Fatalf("seed %d: %d requests did not get one reply each:\n%s", seed, w.tokens, &w.out)
		}
		before, used := stored(w.m), w.cfg.Memory.Used()
		w.load()
		if after := stored(w.m); !reflect.DeepEqual(before, after) || w.cfg.Memory.Used() != used {
			t.Fatalf("seed %d: %+v became %+v, and %d bytes %d", seed, before, after, used, w.cfg.Memory.Used())
		}
	}
}

// stored returns the part of the state that is in the records.
func stored(m *Machine) map[string]transaction {
	all := make(map[string]transaction)
	for id, x := range m.transactions {
		c := *x
		c.ownEpoch, c.lastEpoch, c.abortedByClient, c.attempt, c.unissued = false, 0, false, 0, false
		c.beganAt = 0
		all[id] = c
	}
	return all
}

func FuzzReplay(f *testing.F) {
	w := newWorld(math.MaxInt32)
	for _, line := range []string{"init a", "add a 100/0 t-0 u-1 v2", "commit a 100/0 v2", "written a"} {
		w.run(line)
	}
	for _, r := range w.log {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		m := NewMachine(w.cfg, zerolog.Nop())
		m.Replay(coordinator.Record{Key: key, Value: value})
		m.Loaded(time.Now())
		for id, x := range m.transactions {
			if again, err := decodeValue(x.record(id, 2).Value); err != nil || again.producer != x.producer || !reflect.DeepEqual(again.partitions, x.partitions) {
				t.Errorf("%+v is written as %+v, %v", x, again, err)
			}
		}
	})
}

func BenchmarkReplay(b *testing.B) {
	w := newWorld(math.MaxInt32)
	for _, line := range []string{"init a", "add a 100/0 t-0 t-1 t-2 v2", "commit a 100/0 v2", "written a"} {
		w.run(line)
	}
	m := NewMachine(w.cfg, zerolog.Nop())
	for i := 0; b.Loop(); i++ {
		m.Replay(w.log[1+i%3])
	}
}
