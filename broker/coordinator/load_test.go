package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// gate is an add{"a"} that a gatedMachine handles only once the channel is closed.
type gate chan struct{}

type gatedMachine struct{ Machine }

func (m gatedMachine) Handle(now time.Time, to Token, event any) Outcome {
	if g, ok := event.(gate); ok {
		<-g
		event = add{"a"}
	}
	return m.Machine.Handle(now, to, event)
}

func TestShardOfAnOldEpochCannotAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		defer w.end()
		inner := w.c.cfg.NewMachine
		w.c.cfg.NewMachine = func(p int32) Machine { return gatedMachine{inner(p)} }
		w.topic(1)
		synctest.Wait()
		g := make(gate)
		call := w.c.Submit(0, g)
		synctest.Wait()
		w.lead(1)
		synctest.Wait()
		close(g)
		if got := answer(call); got != "NOT_COORDINATOR" {
			t.Errorf("the old shard replied %s", got)
		}
		if end, _ := w.partition().HighWatermark(); end != 0 {
			t.Errorf("the old shard appended %d records", end)
		}
	})
}

// flakyPartition fails the second read.
type flakyPartition struct {
	Partition
	reads *int
}

func (p flakyPartition) Fetch(req replica.FetchRequest) (replica.Fetched, error) {
	if *p.reads++; *p.reads == 2 {
		return replica.Fetched{}, errors.New("too many open files")
	}
	return p.Partition.Fetch(req)
}

func TestFailedLoadIsRetriedFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{LoadBytes: 1})
		defer w.end()
		inner, reads := w.c.cfg.Partition, 0
		w.c.cfg.Partition = func(id protocol.UUID, n int32) (Partition, bool) {
			p, ok := inner(id, n)
			return flakyPartition{p, &reads}, ok
		}
		w.topic(1)
		synctest.Wait()
		w.expect(add{"a"}, "1")
		w.expect(add{"a"}, "2")
		w.lead(1)
		synctest.Wait()
		w.expect(get{"a"}, "COORDINATOR_LOAD_IN_PROGRESS")
		time.Sleep(time.Minute)
		w.expect(get{"a"}, "2")
	})
}

func TestCorruptBatchFailsTheLoad(t *testing.T) {
	for name, corrupt := range map[string]func(batch.Batch){
		"checksum":   func(b batch.Batch) { b[len(b)-3] ^= 1 },
		"key length": func(b batch.Batch) { b[len(b)-10] = 0x7f; b.SetCRC() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var tasks failure.Board
				w := newWorld(t, Config{Tasks: &tasks})
				defer w.end()
				w.topic(1)
				synctest.Wait()
				builder := batch.NewBuilder(batch.Options{})
				builder.Append(batch.Record{Key: []byte("a"), Value: one("a").Value, Timestamp: 1})
				b, err := builder.Build()
				if err != nil {
					t.Fatal(err)
				}
				corrupt(b)
				w.raw(b)
				w.lead(1)
				time.Sleep(time.Hour)
				w.expect(get{"a"}, "COORDINATOR_LOAD_IN_PROGRESS")
				if stalls := tasks.Stalls(); len(stalls) != 1 {
					t.Errorf("the stalled tasks are %v", stalls)
				}
				w.lead(2)
				synctest.Wait()
				if stalls := tasks.Stalls(); len(stalls) != 0 {
					t.Errorf("after the leadership has moved, the stalled tasks are %v", stalls)
				}
			})
		})
	}
}

func TestCompressedRecordsAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Codec: batch.CodecGzip})
		defer w.end()
		w.topic(1)
		synctest.Wait()
		w.expect(many{n: 1, size: 2 * maxBatch}, "1") // fits only if it is compressed
		w.expect(add{"a"}, "1")
		w.lead(1)
		synctest.Wait()
		w.expect(get{"a"}, "1")
	})
}

// gappedPartition returns nothing from an offset on, as if compaction had removed the rest.
type gappedPartition struct {
	Partition
	from int64
}

func (p gappedPartition) Fetch(req replica.FetchRequest) (replica.Fetched, error) {
	req.MaxBytes, req.MinOneBatch = 0, req.Offset < p.from
	return p.Partition.Fetch(req)
}

func TestLoadEndsAtAGapBeforeTheLogEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		defer w.end()
		w.topic(1)
		synctest.Wait()
		w.expect(add{"a"}, "1")
		w.expect(add{"removed"}, "1")
		w.c.cfg.Partition = func(protocol.UUID, int32) (Partition, bool) { return gappedPartition{w.partition(), 1}, true }
		w.lead(1)
		synctest.Wait()
		w.expect(get{"a"}, "1")
		w.expect(get{"removed"}, "0")
	})
}
