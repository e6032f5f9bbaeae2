package cleaner

import (
	"context"
	"errors"
	"fmt"
	"math"

	"golang.org/x/time/rate"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// NoHorizon is the earliest delete horizon of a log that has none.
const NoHorizon = math.MaxInt64

// Permit allows the removal of the tombstones and markers below Offset whose delete
// horizon is at most TimeMs. The zero value allows none.
type Permit struct {
	Offset, TimeMs int64
	// Early is set if every replica has reported that it is compacted up to Offset.
	Early bool
}

// Plan is the work of one pass.
type Plan struct {
	// Segments are the log's first segments, at least up to End.
	Segments []Segment
	// The dirty section is from FirstDirty to End (exclusive). It may be empty. End is at
	// most the last stable offset.
	FirstDirty, End int64
	// LogStart and LogEnd are the offsets of the whole log.
	LogStart, LogEnd int64
	// DeleteHorizon is given to the batches that need one.
	DeleteHorizon int64
	Permit        Permit
	// MarkerLeadMs is how long before its delete horizon a marker expires.
	MarkerLeadMs int64
	// Producers are the active producers, by ID.
	Producers map[int64]producer.Last

	SegmentBytes, IndexBytes, IndexInterval int32
}

// Resources are what one pass may use.
type Resources struct {
	MapBytes   int64
	LoadFactor float64
	// BufferBytes is shared between reading and writing. It grows for large batches.
	BufferBytes int
	// Limiter has a token for each byte read or written.
	Limiter *rate.Limiter
}

// Result describes a complete pass.
type Result struct {
	// FirstDirty is below Plan.End if another pass is needed.
	FirstDirty int64
	// EarliestHorizon is that of the tombstones and markers left in the clean section.
	EarliestHorizon int64
	// EarliestMarkerHorizon is that of the markers alone.
	EarliestMarkerHorizon int64
	// InputBytes and OutputBytes are the sizes of the segments before and after.
	InputBytes, OutputBytes int64
	WrittenBytes            int64
	// KeylessRecords were removed; they predate the topic's compaction.
	KeylessRecords int64
	// MapUtilization is the share of Resources.MapBytes that held keys.
	MapUtilization float64
}

type pass struct {
	Plan
	log Log
	pacer
	offsets  *offsetMap
	filter   batch.Filter
	selected []bool // the records of the current batch that remain
	txns     transactions
	epoch    int32 // the leader epoch of the previous batch
	readTo   int64 // the offset after the previous batch
	result   Result

	readBuffer, writeBuffer []byte
}

// Clean runs one pass. It returns a *producer.Mismatch if a transaction index is wrong.
func Clean(ctx context.Context, log Log, plan Plan, r Resources) (Result, error) {
	offsets, err := newOffsetMap(plan.End-plan.FirstDirty, r.MapBytes, r.LoadFactor)
	if err != nil {
		return Result{}, err
	}
	defer offsets.close()
	size := min(max(r.BufferBytes/2, minBuffer), maxBuffer)
	p := &pass{
		Plan: plan, log: log, pacer: pacer{limiter: r.Limiter}, offsets: offsets, epoch: -1,
		readBuffer: make([]byte, 0, size), writeBuffer: make([]byte, 0, size),
	}
	if err := p.mapKeys(ctx); err != nil {
		return Result{}, err
	}
	p.result = Result{
		FirstDirty:            p.End,
		EarliestHorizon:       NoHorizon,
		EarliestMarkerHorizon: NoHorizon,
		MapUtilization:        float64(int64(offsets.used)*slotBytes) / float64(r.MapBytes),
	}
	err = p.copySegments(ctx)
	return p.result, err
}

// errMapped stops the reading of a segment in which the dirty section ends.
var errMapped = errors.New("end of the dirty section")

// mapKeys fills the offset map, and lowers End to the first record that does not fit.
func (p *pass) mapKeys(ctx context.Context) error {
	p.txns = newTransactions()
	put := func(r *record) {
		if r.hasKey && r.offset >= p.FirstDirty && r.offset < p.End && !p.offsets.put(r) {
			p.End = r.offset
		}
	}
	for _, s := range p.Segments {
		if max(s.Base, p.FirstDirty) >= min(s.End, p.End) {
			continue
		}
		err := p.read(ctx, s, func(b stored) error {
			if b.BaseOffset() >= p.End {
				return errMapped
			}
			if b.IsControl() {
				_, err := p.txns.end(b.Batch)
				return err
			}
			aborted, err := p.txns.observe(b.Batch)
			if err != nil || aborted || b.NextOffset() <= p.FirstDirty {
				return err
			}
			return p.offsets.scan(&p.filter, b.Batch, put)
		})
		if err != nil && !errors.Is(err, errMapped) && !errors.Is(err, ErrDeleted) {
			return fmt.Errorf("map the keys of segment %d: %w", s.Base, err)
		}
	}
	return p.confirmOpenTransactions(ctx)
}

// copySegments cleans the segments below End.
func (p *pass) copySegments(ctx context.Context) error {
	p.txns = newTransactions()
	out := output{pass: p}
	for _, s := range p.Segments {
		if s.Base >= p.End {
			break
		}
		if !out.hasRoomFor(s) {
			if err := out.finish(ctx); err != nil {
				return err
			}
			out = output{pass: p}
		}
		if len(out.inputs) == 0 {
			if err := p.log.Hold(s.Base); errors.Is(err, ErrDeleted) {
				continue
			} else if err != nil {
				return err
			}
		}
		out.addInput(s)
		if err := p.read(ctx, s, func(b stored) error { return p.copyBatch(ctx, b, &out) }); err != nil {
			return fmt.Errorf("clean segment %d: %w", s.Base, err)
		}
	}
	return out.finish(ctx)
}
