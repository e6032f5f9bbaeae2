package share

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// FetchRequest is what a member wants from all partitions of its session together.
type FetchRequest struct {
	// MaxRecords, Strict and BatchSize are those of inflight.Demand.
	MaxRecords, BatchSize int64
	Strict                bool
	// MaxBytes does not apply to the first batch. The fetch waits until MinBytes can be read,
	// or until Deadline.
	MinBytes, MaxBytes int
	Deadline           time.Time
	// Authorized says whether the client may read a topic. Only Session.Fetch calls it.
	Authorized func(topic string) bool
}

// Fetched is the result for one partition.
type Fetched struct {
	Partition sharestate.Partition
	Err       error
	Acquired  []inflight.Range
	// Records holds the acquired records, and is nil if there are none. The caller releases it.
	Records *storage.Slice
}

// A share fetch has no limit for each partition, and usually takes a few records from one. So its reads
// from remote storage are small, and it leaves further remote partitions alone once some are downloading.
const (
	maxRemoteRead = 1 << 20
	maxDownloads  = 8
)

// fetch is one ShareFetch.
type fetch struct {
	FetchRequest // the maximums count down
	session      *Session
	items        []fetchItem
	acquired     bool
	now          time.Time // of the current visit to the partitions
	downloads    int       // that this visit has found running
	// urgent is set by an error that the client must act on, such as a leader change.
	urgent bool
}

type fetchItem struct {
	Fetched
	entry     *sessionEntry
	partition *partition // nil until the first visit, and after an error
	// version and highWatermark are what the last visit has seen. The latter is replica.Never if
	// new records would not help.
	version       uint64
	highWatermark int64
	download      replica.Download
}

// Fetch prepares a fetch. The result acquires the records, and returns the partitions that the
// response must have.
func (x *Session) Fetch(req FetchRequest) func(context.Context) []Fetched {
	x.s.mu.Lock()
	entries, turn := x.entries, x.turn
	x.s.mu.Unlock()
	f, img := &fetch{FetchRequest: req, session: x, items: make([]fetchItem, len(entries))}, x.s.image.Load()
	readable := false
	for i := range f.items {
		// Each request starts at another partition, so that none starves.
		it := &f.items[i]
		it.entry = entries[(turn%len(entries)+i)%len(entries)]
		it.Partition = it.entry.id
		_, it.Err = admit(img, it.Partition, req.Authorized)
		readable = readable || it.Err == nil
	}
	return func(ctx context.Context) []Fetched {
		if readable && f.MaxRecords > 0 && f.MaxBytes > 0 {
			waiting, end := context.WithCancel(ctx)
			defer end()
			x.s.mu.Lock()
			x.replaceFetchLocked(end)
			x.s.mu.Unlock()
			f.run(waiting)
		}
		x.endTurn(len(f.items) > 0 && f.items[0].download != replica.Download{})
		return f.results()
	}
}

// endTurn lets the next fetch start at the next partition. One that has spent its turn on a download gets
// a second one, because the download may be evicted before all others have had theirs.
func (x *Session) endTurn(downloading bool) {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	x.secondTurn = downloading && !x.secondTurn
	if !x.secondTurn {
		x.turn++
	}
}

func (f *fetch) run(ctx context.Context) {
	var waiter *replica.Waiter
	for ctx.Err() == nil && !f.session.ended.Load() {
		f.now = time.Now()
		settings, last := f.session.s.settingsOf(f.session.group), !f.now.Before(f.Deadline)
		again := false
		if last || f.MinBytes <= 1 || f.hasMinBytes(settings) {
			again = f.acquire(settings)
		}
		switch {
		case f.acquired || f.urgent || last:
			return
		case again:
			continue
		case waiter == nil:
			waiter = replica.NewWaiter(len(f.items))
		}
		f.wait(ctx, waiter)
	}
}

// acquire visits the partitions until the request is satisfied. It reports whether one of them
// has advanced without yielding records, and should be read again.
func (f *fetch) acquire(s *settings) (again bool) {
	f.downloads = 0
	for i := 0; i < len(f.items) && f.MaxRecords > 0 && f.MaxBytes > 0; i++ {
		it := &f.items[i]
		demand := inflight.Demand{Member: f.session.member, MaxRecords: f.MaxRecords, Strict: f.Strict, BatchSize: f.BatchSize}
		from, read, ok := f.read(it, s, demand, f.MaxBytes)
		if !ok {
			continue
		}
		if it.Acquired = it.partition.acquire(f.session, demand, s.Rules, from, read); len(it.Acquired) > 0 {
			f.keep(it, read)
			continue
		}
		again = true
		if read.Records != nil {
			read.Records.Release()
		}
	}
	return again
}

// hasMinBytes reports whether the partitions have MinBytes that could be acquired.
func (f *fetch) hasMinBytes(s *settings) bool {
	missing := f.MinBytes
	f.downloads = 0
	for i := range f.items {
		_, read, ok := f.read(&f.items[i], s, inflight.Demand{MaxRecords: math.MaxInt32}, missing)
		if !ok {
			continue
		}
		if read.Records == nil {
			return true // the log start offset has moved
		}
		missing -= read.Records.Size()
		more := read.Records.NextOffset() < read.Limit // waiting would not add to this read
		read.Records.Release()
		if missing <= 0 || more {
			return true
		}
	}
	return false
}

// read reads the next available records of a partition. It returns false if there are none.
func (f *fetch) read(it *fetchItem, s *settings, demand inflight.Demand, maxBytes int) (from int64, read replica.Outline, ok bool) {
	next := f.plan(it, s, demand)
	it.version, it.highWatermark, it.download = next.version, replica.Never, replica.Download{}
	if !next.ok {
		return 0, read, false
	}
	if it.partition.isRemote(next.from) {
		if f.downloads >= maxDownloads {
			return 0, read, false // the end of one of those downloads wakes the fetch
		}
		maxBytes = min(maxBytes, maxRemoteRead)
	}
	read, err := it.partition.log.ReadOutline(it.partition.leaderEpoch, storage.OutlineRequest{
		From: next.from, To: next.to, MaxBytes: maxBytes, MinOneBatch: !f.acquired, ReadCommitted: s.readCommitted,
	})
	if err != nil {
		if protocol.IsBug(err) {
			it.partition.warn(err).Msg("failed to read records for a share group")
		}
		f.fail(it, leaderError(err))
		return 0, read, false
	}
	it.highWatermark, it.download = read.HighWatermark, read.Download
	if read.Download != (replica.Download{}) {
		f.downloads++
	}
	return next.from, read, read.Records != nil || next.from < read.LogStartOffset
}

// isRemote reports whether an offset is only in remote storage.
func (p *partition) isRemote(offset int64) bool {
	log := p.log.TierState().Log
	return log != nil && offset < log.LocalLogStartOffset() && offset >= log.LogStartOffset()
}

// plan finds the item's share partition, and what to read from it.
func (f *fetch) plan(it *fetchItem, s *settings, demand inflight.Demand) plan {
	for it.Err == nil {
		var next plan
		var err error
		if it.partition == nil {
			it.partition, err = f.session.partitionOf(it.entry)
		}
		if err == nil {
			next, err = it.partition.plan(f.now, demand, s.Rules)
		}
		switch {
		case err == nil:
			return next
		case errors.Is(err, errUnloaded), errors.Is(err, protocol.ErrCoordinatorNotAvailable):
			it.partition = nil // load it again; Java's consumer takes the second error for fatal
		default:
			f.fail(it, err)
		}
	}
	return plan{}
}

func (f *fetch) fail(it *fetchItem, err error) {
	it.Err, it.partition = err, nil
	f.urgent = f.urgent || protocol.CodeOf(err) == protocol.ErrNotLeaderForPartition
}

// keep adds the batches with the item's acquired records to the response.
func (f *fetch) keep(it *fetchItem, read replica.Outline) {
	holding := func(offset int64) storage.BatchOutline {
		return read.Batches[slices.IndexFunc(read.Batches, func(b storage.BatchOutline) bool { return b.Last >= offset })]
	}
	it.Records = read.Records
	it.Records.Narrow(holding(it.Acquired[0].First), holding(it.Acquired[len(it.Acquired)-1].Last))
	f.acquired, f.MaxBytes = true, f.MaxBytes-it.Records.Size()
	for _, r := range it.Acquired {
		f.MaxRecords -= r.Last - r.First + 1
	}
	it.partition.log.Traffic().Add(replica.BytesOut, int64(it.Records.Size()))
}

// wait returns when a partition may have records, or at the deadline.
func (f *fetch) wait(ctx context.Context, w *replica.Waiter) {
	for i := range f.items {
		it := &f.items[i]
		if it.partition == nil {
			continue
		}
		it.partition.park(w, it.version)
		if it.highWatermark != replica.Never {
			w.Park(it.partition.log, replica.Condition{HighWatermark: it.highWatermark + 1, LEO: replica.Never, LeaderEpoch: it.partition.leaderEpoch, Download: it.download})
		}
	}
	w.Wait(ctx, f.Deadline)
	for i := range f.items {
		if p := f.items[i].partition; p != nil {
			p.unpark(w)
		}
	}
}

// results returns the partitions with records or errors, and those that are new in the
// session or have recovered from an error.
func (f *fetch) results() []Fetched {
	var results []Fetched
	for i := range f.items {
		it := &f.items[i]
		if reported := it.entry.reported.Swap(it.Err == nil); !reported || it.Err != nil || it.Records != nil {
			results = append(results, it.Fetched)
		}
	}
	return results
}
