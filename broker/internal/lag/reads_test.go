package lag

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// plainLog has batches of one record, each of which takes a read of its own.
func plainLog(t *testing.T, batches int64) *fakeLog {
	l := &fakeLog{stable: batches, end: batches}
	for offset := range batches {
		b := batch.NewBuilder(batch.Options{BaseOffset: offset})
		b.Append(batch.Record{Timestamp: offset, Value: make([]byte, firstReadBytes)})
		built, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		l.batches, l.records = append(l.batches, built), append(l.records, offset)
	}
	return l
}

// following returns the partition of the measurement after a previous one, which may be nil.
func following(previous *partition, searches ...search) *partition {
	p := newPartition(protocol.TopicPartition{}, protocol.UUID{}, 0, slices.Clone(searches))
	p.inherit(previous)
	return p
}

func readerOf(l *fakeLog, p *partition) *reader {
	return &reader{from: fakeLeader{l}, partitions: []*partition{p}}
}

// measure runs a partition's searches, and returns the bytes that they have read.
func (l *fakeLog) measure(t *testing.T, p *partition) int {
	t.Helper()
	before := l.served
	if err := runReaders(t.Context(), []*reader{readerOf(l, p)}, maxReadBytes); err != nil {
		t.Fatal(err)
	}
	return l.served - before
}

// abandoned returns searches at the first positions of a log, all in one wave.
func abandoned(count int64, wave int) (searches []search) {
	for position := range count {
		searches = append(searches, search{position: position, wave: wave})
	}
	return searches
}

func TestBudgetGoesToMostRecentlyActiveGroups(t *testing.T) {
	l := plainLog(t, 100)
	searches := append(abandoned(80, 2), search{position: 95}, search{position: 90, wave: 1})
	p := following(nil, searches...)
	budget := int64(10 * firstReadBytes)
	if err := runReaders(t.Context(), []*reader{readerOf(l, p)}, budget); !errors.Is(err, errReadLimit) {
		t.Fatalf("error %v, want one about the limit", err)
	}
	l.checkExact(t, 0, p, 95)
	l.checkExact(t, 0, p, 90)

	// Later measurements continue with the others.
	for range 10 {
		p = following(p, searches...)
		_ = runReaders(t.Context(), []*reader{readerOf(l, p)}, budget)
	}
	for _, s := range searches {
		l.checkExact(t, 0, p, s.position)
	}
}

func TestLeadersShareBudget(t *testing.T) {
	for _, c := range []struct {
		name  string
		other []search
		live  int64
	}{
		{"abandoned groups on another leader leave a share", abandoned(100, 5), 5},
		{"an unused share is passed on", abandoned(1, 5), 15},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, p := plainLog(t, 100), following(nil, abandoned(c.live, 0)...)
			readers := []*reader{readerOf(plainLog(t, 100), following(nil, c.other...)), readerOf(l, p)}
			_ = runReaders(t.Context(), readers, 20*firstReadBytes)
			for position := range c.live {
				l.checkExact(t, 0, p, position)
			}
		})
	}
}

func TestUnmovedPositionCostsNoRead(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l := randomLog(t, rng)
		searches := randomSearches(rng, l.end)
		first := following(nil, searches...)
		l.measure(t, first)
		second := following(first, searches...)
		if bytes := l.measure(t, second); bytes > 0 {
			t.Fatalf("seed %d: the second measurement read %d bytes", seed, bytes)
		}
		for _, s := range searches {
			l.checkExact(t, seed, second, s.position)
		}
	}
}

func TestInactiveGroupCostsNoRead(t *testing.T) {
	l, p := plainLog(t, 10), following(nil, abandoned(8, noWave)...)
	l.start = 4
	if bytes := l.measure(t, p); bytes > 0 {
		t.Errorf("read %d bytes", bytes)
	}
	for position, want := range map[int64]int64{0: 6, 7: 3} {
		if records, _ := p.lag(Position{Offset: position}); records != want {
			t.Errorf("%d records from offset %d, want %d", records, position, want)
		}
	}
}

// The log grows batch by batch, so transactions end between measurements. Meanwhile its start
// advances, and some groups move, even beyond its end.
func TestRememberedRecordsFollowTheLog(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		whole := randomLog(t, rng)
		l, fixed := &fakeLog{records: whole.records, isAborted: whole.isAborted, aborted: whole.aborted}, randomSearches(rng, whole.end)
		open := make(map[int64]int64) // the first offsets of transactions, by producer
		var p *partition
		for _, b := range whole.batches {
			if _, isOpen := open[b.ProducerID()]; b.IsControl() {
				delete(open, b.ProducerID())
			} else if b.IsTransactional() && !isOpen {
				open[b.ProducerID()] = b.BaseOffset()
			}
			l.batches, l.end, l.stable = append(l.batches, b), b.NextOffset(), b.NextOffset()
			for _, first := range open {
				l.stable = min(l.stable, first)
			}
			visible, _ := slices.BinarySearch(whole.records, l.end)
			l.records, l.start = whole.records[:visible], min(l.start+rng.Int64N(2), l.stable)
			p = following(p, slices.Concat(fixed, randomSearches(rng, l.end+1))...)
			l.measure(t, p)
			for _, s := range p.searches {
				l.checkExact(t, seed, p, s.position)
			}
		}
	}
}

func TestRemovedRecordIsNoticed(t *testing.T) {
	for name, next := range map[string]func(previous *partition, round int64) *partition{
		"after compaction": func(previous *partition, round int64) *partition {
			p := following(previous, search{})
			p.recheck(round)
			return p
		},
		"after an election": func(previous *partition, _ int64) *partition {
			p := newPartition(protocol.TopicPartition{}, protocol.UUID{}, 1, []search{{}})
			p.inherit(previous)
			return p
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, p := plainLog(t, 3), following(nil, search{})
			l.measure(t, p)
			l.batches, l.records = l.batches[1:], l.records[1:]
			for round := range int64(recheckRounds) {
				p = next(p, round)
				l.measure(t, p)
			}
			l.checkExact(t, 0, p, 0)
		})
	}
}
