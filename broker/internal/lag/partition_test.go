package lag

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// fakeLog is a partition that is served as a leader serves it.
type fakeLog struct {
	batches            []batch.Batch
	aborted            []abortedRange
	start, stable, end int64
	// records are all but the markers. A record's timestamp is its offset.
	records   []int64
	isAborted map[int64]bool
	served    int // bytes
}

type abortedRange struct {
	storage.AbortedTransaction
	marker int64
}

// randomLog has plain and transactional batches of two producers, gaps and a deleted range.
func randomLog(t *testing.T, rng *rand.Rand) *fakeLog {
	l := &fakeLog{isAborted: map[int64]bool{}}
	add := func(opts batch.Options, records int) (offsets []int64) {
		opts.BaseOffset, opts.Codec = l.end, batch.Codec(2*rng.IntN(2))
		b := batch.NewBuilder(opts)
		for range records {
			l.end += int64(rng.IntN(5) / 4 * 3)
			b.AppendAt(batch.Record{OffsetDelta: int32(l.end - opts.BaseOffset), Timestamp: l.end, Value: make([]byte, rng.IntN(2)*firstReadBytes)})
			offsets, l.end = append(offsets, l.end), l.end+1
		}
		built, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		if l.batches = append(l.batches, built); !opts.Control {
			l.records = append(l.records, offsets...)
		}
		return offsets
	}
	var open [2][]int64
	var began [2]int64
	for range rng.IntN(15) {
		id := rng.IntN(2)
		txn := batch.Options{Producer: &batch.Producer{ID: int64(id)}, Transactional: true}
		switch kind := rng.IntN(5); {
		case kind == 0:
			add(batch.Options{}, 1+rng.IntN(3))
		case kind == 1 || open[id] == nil:
			if open[id] == nil {
				began[id] = l.end
			}
			open[id] = append(open[id], add(txn, 1+rng.IntN(3))...)
		default:
			txn.Control = true
			if marker := add(txn, 1)[0]; kind > 2 {
				l.aborted = append(l.aborted, abortedRange{storage.AbortedTransaction{ProducerID: int64(id), FirstOffset: began[id]}, marker})
				for _, offset := range open[id] {
					l.isAborted[offset] = true
				}
			}
			open[id] = nil
		}
	}
	l.stable = l.end
	for id := range open {
		if open[id] != nil {
			l.stable = min(l.stable, began[id])
		}
	}
	l.start = rng.Int64N(l.stable+1) * rng.Int64N(2)
	return l
}

// oldest is the definition that the search must match. Beyond the last stable offset, a
// leader does not say which records are aborted.
func (l *fakeLog) oldest(position int64) int64 {
	for _, offset := range l.records {
		if offset >= max(position, l.start) && (!l.isAborted[offset] || offset >= l.stable) {
			return offset
		}
	}
	return l.end
}

func (l *fakeLog) read(p *partition, first, readCommitted bool) readResult {
	offset, size := p.nextRead()
	if offset < l.start || offset > l.end {
		return readResult{err: protocol.ErrOffsetOutOfRange, start: l.start}
	}
	r := readResult{start: l.start, stable: l.stable, end: l.end}
	for _, b := range l.batches {
		if b.LastOffset() < offset || readCommitted && b.BaseOffset() >= l.stable {
			continue
		}
		if room := size - len(r.records); len(b) > room && (!first || size == 0 || r.records != nil) {
			r.records = append(r.records, b[:max(room, 0)]...)
			break
		}
		r.records = append(r.records, b...)
	}
	for _, a := range l.aborted {
		if readCommitted && a.marker >= offset {
			r.aborted = append(r.aborted, a.AbortedTransaction)
		}
	}
	l.served += len(r.records)
	return r
}

// fakeLeader holds logs by partition.
type fakeLeader []*fakeLog

func (logs fakeLeader) read(_ context.Context, partitions []*partition, readCommitted bool) (results []readResult, _ error) {
	for i, p := range partitions {
		results = append(results, logs[p.tp.Partition].read(p, i == 0, readCommitted))
	}
	return results, nil
}

// checkExact compares a position's lag with the definition.
func (l *fakeLog) checkExact(t *testing.T, seed uint64, p *partition, position int64) {
	t.Helper()
	oldest := l.oldest(position)
	wantRecords, wantAge := l.end-oldest, p.seen.Sub(time.UnixMilli(oldest))
	switch {
	case position > l.end:
		wantRecords, wantAge = Unknown, Unknown
	case oldest == l.end:
		wantAge = 0
	}
	if records, age := p.lag(Position{Offset: position}); records != wantRecords || age != wantAge {
		t.Fatalf("seed %d, %s at %d: %d records and age %v, want %d and %v", seed, p.tp, position, records, age, wantRecords, wantAge)
	}
}

// randomSearches returns searches in random waves, for positions up to the last one.
func randomSearches(rng *rand.Rand, last int64) []search {
	searches := make([]search, 1+rng.IntN(6))
	for i := range searches {
		searches[i] = search{position: rng.Int64N(last + 1), wave: rng.IntN(3)}
	}
	return searches
}

// searchRandomLogs reads random positions in random logs, and calls check for each position.
func searchRandomLogs(t *testing.T, seed uint64, bytes int64, check func(*fakeLog, *partition, int64)) error {
	rng := rand.New(rand.NewPCG(seed, 0))
	var logs fakeLeader
	var partitions []*partition
	for i := range int32(5) {
		l := randomLog(t, rng)
		logs = append(logs, l)
		partitions = append(partitions, newPartition(protocol.TopicPartition{Partition: i}, protocol.UUID{}, 0, randomSearches(rng, l.end)))
	}
	err := runReaders(t.Context(), []*reader{{from: logs, partitions: partitions}}, bytes)
	for i, p := range partitions {
		for _, s := range p.searches {
			check(logs[i], p, s.position)
		}
	}
	return err
}

func TestSearchFindsOldestUnconsumedRecord(t *testing.T) {
	for seed := range uint64(100) {
		err := searchRandomLogs(t, seed, maxReadBytes, func(l *fakeLog, p *partition, position int64) { l.checkExact(t, seed, p, position) })
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestWithoutBudgetRecordsAreBoundedAndAgesNeverWrong(t *testing.T) {
	unknown := 0
	for seed := range uint64(30) {
		err := searchRandomLogs(t, seed, 0, func(l *fakeLog, p *partition, offset int64) {
			oldest := l.oldest(offset)
			records, age := p.lag(Position{Offset: offset})
			if records < l.end-oldest || records > l.end-max(offset, l.start) {
				t.Fatalf("seed %d, %s at %d: %d records, but the oldest is %d of %d", seed, p.tp, offset, records, oldest, l.end)
			}
			if age == Unknown {
				unknown++
			} else if oldest < l.end && age != p.seen.Sub(time.UnixMilli(oldest)) {
				t.Fatalf("seed %d, %s at %d: age %v is not that of offset %d", seed, p.tp, offset, age, oldest)
			}
		})
		if !errors.Is(err, errReadLimit) {
			t.Fatalf("seed %d: error %v, want one about the limit", seed, err)
		}
	}
	if unknown == 0 {
		t.Error("all ages are known without a budget")
	}
}

func TestLagOfPosition(t *testing.T) {
	now := time.UnixMilli(10_000)
	type record struct{ offset, timestampMs int64 }
	for _, c := range []struct {
		name     string
		position Position
		oldest   record
		records  int64
		age      time.Duration
	}{
		{"behind", Position{Offset: 4}, record{5, 7000}, 5, 3 * time.Second},
		{"record without timestamp", Position{Offset: 4}, record{4, -1}, 6, Unknown},
		{"record from the future", Position{Offset: 4}, record{4, 11_000}, 6, 0},
		{"record after the high watermark was read", Position{Offset: 9}, record{11, 7000}, 0, 0},
		{"beyond the high watermark", Position{Offset: 11}, record{11, 7000}, Unknown, Unknown},
		{"share partition", Position{Offset: 4, Completed: 2}, record{4, 7000}, 4, 3 * time.Second},
		{"share partition that is complete", Position{Offset: 4, Completed: 6}, record{4, 7000}, 0, 0},
	} {
		found := search{position: c.position.Offset, offset: c.oldest.offset, timestampMs: c.oldest.timestampMs, found: true}
		p := &partition{searches: []search{found}, end: 10, seen: now}
		if records, age := p.lag(c.position); records != c.records || age != c.age {
			t.Errorf("%s: %d records and age %v, want %d and %v", c.name, records, age, c.records, c.age)
		}
	}
}

func FuzzAdvance(f *testing.F) {
	b := batch.NewBuilder(batch.Options{})
	b.Append(batch.Record{Value: []byte("value")})
	built, err := b.Build()
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(built))
	f.Fuzz(func(t *testing.T, records []byte) {
		p := newPartition(protocol.TopicPartition{}, protocol.UUID{}, 0, []search{{position: 0}, {position: 3}})
		_ = p.advance(t.Context(), &readResult{stable: 5, end: 5, records: records}, time.Now())
		if records, _ := p.lag(Position{Offset: 3}); records < 0 || records > 2 {
			t.Errorf("%d records between offsets 3 and 5", records)
		}
	})
}

// measureRemote measures one position whose record is in remote storage.
func measureRemote(t *testing.T, previous *partition, position, end int64, now time.Time) (*partition, time.Duration) {
	t.Helper()
	p := newPartition(protocol.TopicPartition{}, protocol.UUID{}, 0, []search{{position: position}})
	p.inherit(previous)
	for round := range int64(recheckRounds) {
		p.recheck(round)
	}
	p.beginWave(0)
	if err := p.advance(t.Context(), &readResult{err: protocol.ErrOffsetMovedToTieredStorage, stable: end, end: end}, now); err != nil {
		t.Fatal(err)
	}
	_, age := p.lag(Position{Offset: position})
	return p, age
}

func TestRemoteRecordIsAtLeastAsOldAsTheMeasurementThatSawIt(t *testing.T) {
	// In each step of 15 s, the log grows by 100 records. The consumer is an hour behind.
	const step, behind = 15 * time.Second, 240 * 100
	for name, speed := range map[string]int64{"stuck": 0, "moving": 100} {
		var p *partition
		var age time.Duration
		began := time.Now()
		for i := range int64(1000) {
			elapsed := time.Duration(i) * step
			p, age = measureRemote(t, p, i*speed, behind+i*100, began.Add(elapsed))
			trueAge := time.Hour + time.Duration(i*(100-speed)/100)*step
			if age > trueAge || (elapsed > 5*time.Minute && age <= 5*time.Minute) || len(p.ends) > maxEnds {
				t.Fatalf("%s: after %v, the age is %v with %d ends; the true age is %v", name, elapsed, age, len(p.ends), trueAge)
			}
		}
	}
}

func TestRecordKeepsItsAgeWhenItMovesToRemoteStorage(t *testing.T) {
	now := time.UnixMilli(time.Now().UnixMilli())
	local := newPartition(protocol.TopicPartition{}, protocol.UUID{}, 0, []search{{position: 5}})
	local.searches[0].found, local.searches[0].timestampMs = true, now.Add(-time.Hour).UnixMilli()
	if _, age := measureRemote(t, local, 5, 100, now); age != time.Hour {
		t.Errorf("the age is %v", age)
	}
}
