package changes

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	// maxBytes limits the memory for records. Beyond it, a reader gives up the oldest ones.
	maxBytes = 512 << 20
	// maxFolded is the number of a step's records that are described for a line. The others are counted.
	maxFolded = 2000
)

// Range is a part of the log, with both of its ends. A zero end is open.
type Range struct{ From, To inspect.At }

// Contains reports whether the range has the record with this offset and time.
func (r Range) Contains(offset, timeMs int64) bool {
	early := (r.From.Offset != nil && offset < *r.From.Offset) || (!r.From.Time.IsZero() && timeMs < r.From.Time.UnixMilli())
	return !early && !r.To.Excludes(offset, timeMs)
}

// Reader reads the changes in a range. Each call of Read returns those that are new.
type Reader struct {
	Range Range
	// Meanings are the objects that a name can stand for. The first that the log knows is chosen.
	// Without any, the reader returns the changes of the whole cluster.
	Meanings []inspect.Object
	// WantsPartitionsOf, if set, saves the memory for the partitions of other topics.
	WantsPartitionsOf func(topic string) bool
	// ForLines leaves out the routine records, which have no effect. It also allows the reader to
	// count most records of a huge step, instead of describing them.
	ForLines bool
	// MaxSteps, if set, limits the first read to that many of the newest steps.
	MaxSteps int

	follower *inspect.Follower
	object   *inspect.Object
	latest   *metadata.Image // at the end of the last read
}

// Page is the result of a read.
type Page struct {
	Changes []Change
	// Object is the meaning that was chosen. It is nil if the log knows none.
	Object *inspect.Object
	// Latest is the state at the end of the range.
	Latest *metadata.Image
	// Gap says why changes at the start of the range are missing, or is empty.
	Gap string
	// Cut is set if MaxSteps has left out changes.
	Cut bool
}

// Read reads the records that the source has gained since the last call.
func (r *Reader) Read(src inspect.Source) (*Page, error) {
	if r.follower == nil {
		r.follower = inspect.NewFollower(maxBytes)
	}
	part := &window{Source: src, reader: r}
	t, err := r.follower.Update(part)
	if err != nil {
		return nil, err
	}
	if base := t.Base; base.Offset() >= 0 && r.Range.To.Excludes(base.Offset(), base.TimestampMs()) {
		return nil, fmt.Errorf("%s holds nothing that early; the earliest state is at offset %d, %s", src, base.Offset(), Time(base.TimestampMs()))
	}
	if r.object == nil {
		r.object = choose(t, r.Meanings)
	}
	page := &Page{Object: r.object, Latest: t.Latest}
	next, gap := r.resume(t, part)
	page.Gap = gap
	if r.object != nil || len(r.Meanings) == 0 {
		if page.Changes, page.Cut, err = r.changes(t, next); err != nil {
			return nil, err
		}
	}
	// A broker that lags must not make the reader repeat changes.
	if t.Latest.Offset()+1 >= next {
		r.latest = t.Latest
	}
	return page, nil
}

// resume returns the first offset that has not been returned, and what is missing from there on.
func (r *Reader) resume(t *inspect.Timeline, part *window) (next int64, gap string) {
	if r.latest != nil {
		if t.Latest.Offset() < r.latest.Offset() && t.Latest.TimestampMs() > r.latest.TimestampMs() {
			return 0, "the log has been replaced, and is printed from its start"
		}
		next = r.latest.Offset() + 1
	}
	offset, since := t.Base.Offset(), Time(t.Base.TimestampMs())
	switch {
	case offset < next || !r.Range.Contains(offset, t.Base.TimestampMs()):
		return next, ""
	case offset >= part.afterSnapshot:
		return next, fmt.Sprintf("the changes up to offset %d (%s) are too many to print with these; ask for them with --to %[1]d", offset, since)
	case part.extent.NewestOnly:
		return next, fmt.Sprintf("the node serves no changes up to offset %d (%s); a node's directory may hold them", offset, since)
	case part.extent.Start > 0 && part.extent.Start <= offset:
		return next, fmt.Sprintf("the history begins after the snapshot at offset %d (%s); klamm metadata dump prints the records from offset %d",
			offset, since, part.extent.Start)
	}
	return next, fmt.Sprintf("the changes up to offset %d (%s) are no longer in the log", offset, since)
}

func choose(t *inspect.Timeline, meanings []inspect.Object) *inspect.Object {
	for _, o := range meanings {
		if slices.ContainsFunc(t.Steps, func(s inspect.Step) bool { return s.Names(o) }) || inspect.Exists(t.Base, o.String()) {
			return &o
		}
	}
	return nil
}

// changes returns the changes in the range from an offset on, and whether MaxSteps has left out any.
func (r *Reader) changes(t *inspect.Timeline, next int64) (all []Change, cut bool, _ error) {
	var steps []inspect.Step
	for _, s := range t.Steps {
		overlaps := Range{From: r.Range.From}.Contains(s.Last, s.TimestampMs) && !r.Range.To.Excludes(s.First, s.TimestampMs)
		if s.Last >= next && overlaps && (r.object == nil || s.Concerns(*r.object)) {
			steps = append(steps, s)
		}
	}
	if cut = r.latest == nil && r.MaxSteps > 0 && len(steps) > r.MaxSteps; cut {
		steps = steps[len(steps)-r.MaxSteps:]
	}
	all, err := Describe(t, steps, r.object, r.ForLines)
	return slices.DeleteFunc(all, func(c Change) bool { return c.Offset < next || !r.Range.Contains(c.Offset, c.TimestampMs) }), cut, err
}

// Describe returns the changes of some steps of a timeline. If only is not nil, it selects those
// of that object. forLines is as in Reader.
func Describe(t *inspect.Timeline, steps []inspect.Step, only *inspect.Object, forLines bool) (all []Change, _ error) {
	limit := math.MaxInt
	if forLines && only == nil {
		limit = maxFolded
	}
	effects, err := t.Effects(steps, only, limit)
	if err != nil {
		return nil, err
	}
	for i, s := range steps {
		for _, e := range effects[i] {
			c := Change{
				Offset:      e.Offset,
				TimestampMs: s.TimestampMs,
				Epoch:       s.Epoch,
				Cause:       s.Cause,
				Subject:     e.Subject,
				Action:      e.Action,
				Fields:      e.Changes,
				object:      e.Object,
			}
			if !forLines || !c.isRoutine() {
				all = append(all, c.withACL())
			}
		}
		if s.Len() > limit && len(all) > 0 {
			all[len(all)-1].unlisted = s.Len() - limit
		}
	}
	return all, nil
}

// window is a source that ends with the reader's range. It notes where the log begins.
type window struct {
	inspect.Source
	reader *Reader

	afterSnapshot int64 // the first offset after the snapshot that was read
	extent        inspect.Extent
}

var errEndOfRange = errors.New("reached the end of the range")

var _ inspect.Selective = (*window)(nil)

func (w *window) WantsPartitionsOf(topic string) bool {
	return w.reader.WantsPartitionsOf == nil || w.reader.WantsPartitionsOf(topic)
}

func (w *window) Extent() (inspect.Extent, error) {
	extent, err := w.Source.Extent()
	w.extent = extent
	return extent, err
}

func (w *window) ReadCheckpoint(id snapshot.ID, each func(record.Record) error) (snapshot.Header, error) {
	w.afterSnapshot = max(id.Offset, 1)
	return w.Source.ReadCheckpoint(id, each)
}

func (w *window) ReadLog(from int64, each func(batch.Batch) error) error {
	err := w.Source.ReadLog(from, func(b batch.Batch) error {
		if w.reader.Range.To.Excludes(b.BaseOffset(), b.MaxTimestamp()) {
			return errEndOfRange
		}
		return each(b)
	})
	if errors.Is(err, errEndOfRange) {
		return nil
	}
	return err
}
