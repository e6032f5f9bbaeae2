package inspect

import (
	"errors"
	"fmt"
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// ErrBeforeTimeline is the error for a moment before the oldest state of a Timeline. Its
// source may still hold that moment.
var ErrBeforeTimeline = errors.New("the moment is before the start of the timeline")

// Follower keeps the recent records of a Source in memory, without no-ops and secrets. It is
// not safe for concurrent use, but the timelines that it returns are.
type Follower struct {
	maxBytes int
	loader   *loader // nil if the next update must start over

	base       *metadata.Image
	records    []*kept // appended to, never modified
	steps      []Step
	bytes      int     // of records
	open       []*kept // of the open transaction
	inTxn      bool
	names      topicNames
	principals map[protocol.UUID]string // of the ACLs

	// latest is base with the first applied records. It is derived from base, and not from the
	// loader's delta, so that the two images share the memory of what has not changed.
	latest  *metadata.Image
	applied int
}

// kept is a record of a timeline.
type kept struct {
	record.Entry
	epoch protocol.ControllerEpoch
	// The record takes effect at this offset and time, which are those of the end marker if
	// it is part of a transaction.
	effectOffset, effectMs int64
	topic                  string // if the record names a topic by its ID
	principal              string // if it removes an ACL
}

// keptOverhead estimates the memory of a decoded record beyond its size in the log.
const keptOverhead = 400

// NewFollower returns a follower that drops its oldest steps beyond about maxBytes of memory.
func NewFollower(maxBytes int) *Follower { return &Follower{maxBytes: maxBytes} }

// Update reads the source's new records, and returns the timeline up to its end. After an error,
// the next update continues where this one stopped.
func (f *Follower) Update(src Source) (*Timeline, error) {
	return again(func() (*Timeline, error) {
		extent, err := src.Extent()
		if err != nil {
			return nil, err
		}
		if err = f.resume(src, extent); errors.Is(err, errOtherLog) {
			*f = Follower{maxBytes: f.maxBytes, base: metadata.Empty(), latest: metadata.Empty(), names: topicNames{}, principals: map[protocol.UUID]string{}}
			l := newLoader(At{}, f)
			l.selection, _ = src.(Selective)
			if err := l.start(src, extent); err != nil {
				return nil, err
			}
			f.loader = l
			err = src.ReadLog(l.next, f.batch)
		}
		if err != nil {
			return nil, err
		}
		if err := f.publish(); err != nil {
			f.loader = nil
			return nil, err
		}
		return &Timeline{Steps: slices.Clone(f.steps), Base: f.base, Latest: f.latest, records: slices.Clip(f.records)}, nil
	})
}

// publish brings latest up to the loader's position.
func (f *Follower) publish() error {
	l := f.loader
	if !l.inTxn {
		l.publish()
	}
	img, err := replayKept(f.latest, f.records[f.applied:], nil)
	if err != nil {
		return err
	}
	if img.Offset() != l.image.Offset() { // the log ends with records that are not kept
		img = metadata.NewDelta(img).Apply(l.image.Offset(), l.image.Epoch(), l.image.TimestampMs())
	}
	f.latest, f.applied = img, len(f.records)
	l.image, l.delta = img, metadata.NewDelta(img) // releases the state in the checkpoint
	return nil
}

var errOtherLog = errors.New("the log does not continue the records that were read")

// resume continues reading if the source still has the last batch that was read. It does not if the
// cluster was replaced or recovered, or if its log has been trimmed.
func (f *Follower) resume(src Source, extent Extent) error {
	l, continues := f.loader, false
	if l == nil || l.next-1 <= extent.Start {
		return errOtherLog
	}
	err := src.ReadLog(l.next-1, func(b batch.Batch) error {
		if b.NextOffset() <= l.next {
			continues = b.NextOffset() == l.next && b.MaxTimestamp() == l.timeMs && b.LeaderEpoch() == int32(l.epoch)
		} else if !continues {
			return errOtherLog
		}
		return f.batch(b)
	})
	if err == nil && !continues {
		return errOtherLog
	}
	return err
}

func (f *Follower) batch(b batch.Batch) error {
	err := f.loader.batch(b)
	if err != nil {
		f.loader = nil // a part of the batch may have been kept
	}
	return err
}

func (f *Follower) begin(img *metadata.Image, _ *record.Voters, _ Extent) {
	f.base, f.latest = img, img
	for t := range img.Topics() {
		f.names[t.ID] = t.Name
	}
	for acl := range img.ACLs() {
		f.principals[acl.ACLID] = acl.Principal
	}
}

func (f *Follower) replay(_ *metadata.Delta, e record.Entry, epoch protocol.ControllerEpoch) error {
	if e.Record != nil {
		e.Record = metadata.Redacted(e.Record)
	}
	switch e.Record.(type) {
	case *record.NoOp, *record.ZKMigrationState:
		return nil
	case *record.BeginTransaction:
		f.inTxn = true
	case *record.AbortTransaction:
		f.open, f.inTxn = nil, false
	case *record.EndTransaction:
		f.inTxn = false
	default:
		f.open = append(f.open, &kept{Entry: e, epoch: epoch})
	}
	if f.inTxn {
		return nil
	}
	for _, k := range f.open {
		k.effectOffset, k.effectMs = e.Offset, e.TimestampMs
		f.keep(k)
	}
	f.open = nil
	return f.trim()
}

// keep adds a committed record to the last step, or starts a step with it.
func (f *Follower) keep(k *kept) {
	switch r := k.Record.(type) {
	case *record.Topic:
		f.names[r.TopicID] = r.Name
	case *record.Partition:
		k.topic = f.names[r.TopicID]
	case *record.PartitionChange:
		k.topic = f.names[r.TopicID]
	case *record.RemoveTopic:
		k.topic = f.names[r.TopicID]
		delete(f.names, r.TopicID)
	case *record.AccessControlEntry:
		f.principals[r.ACLID] = r.Principal
	case *record.RemoveAccessControlEntry:
		k.principal = f.principals[r.ACLID]
		delete(f.principals, r.ACLID)
	}
	if n := len(f.steps); n == 0 || !f.steps[n-1].continuesWith(k) {
		f.steps = append(f.steps, Step{First: k.Offset, TimestampMs: k.effectMs, Epoch: k.epoch, Cause: k.cause()})
	}
	last := &f.steps[len(f.steps)-1]
	last.Last, last.records = k.effectOffset, append(last.records, k)
	f.records = append(f.records, k)
	f.bytes += k.Size + keptOverhead
}

// trim applies the oldest steps to the base image, until a quarter of the limit is free.
func (f *Follower) trim() error {
	if f.bytes <= f.maxBytes {
		return nil
	}
	steps, records := 0, 0
	// Steps of one transaction share their last offset, and go together.
	for ; steps < len(f.steps) && (f.bytes > f.maxBytes/4*3 || f.steps[steps].Last == f.steps[steps-1].Last); steps++ {
		for _, k := range f.steps[steps].records {
			f.bytes -= k.Size + keptOverhead
			records++
		}
	}
	base, err := replayKept(f.base, f.records[:records], nil)
	f.base, f.steps, f.records = base, slices.Clone(f.steps[steps:]), slices.Clone(f.records[records:])
	f.latest, f.applied = base, 0
	return err
}

// replayKept returns the image after the records. past may be nil.
func replayKept(img *metadata.Image, records []*kept, past observer) (*metadata.Image, error) {
	if len(records) == 0 {
		return img, nil
	}
	delta := metadata.NewDelta(img)
	for _, k := range records {
		if err := replayEntry(delta, k.Entry, k.epoch, past); err != nil {
			return img, fmt.Errorf("offset %d: %w", k.Offset, err)
		}
	}
	last := records[len(records)-1]
	return delta.Apply(last.effectOffset, last.epoch, last.effectMs), nil
}

// Timeline is the recent past of a metadata log. It is never modified.
type Timeline struct {
	Steps []Step // oldest first
	// Base is the state before the first step, and Latest that at the end of the log.
	Base, Latest *metadata.Image

	records []*kept
}

// upTo returns the records that have taken effect at a moment.
func (t *Timeline) upTo(at At) ([]*kept, error) {
	if t.Base.Offset() >= 0 && at.Excludes(t.Base.Offset(), t.Base.TimestampMs()) {
		return nil, ErrBeforeTimeline
	}
	if i := slices.IndexFunc(t.records, func(k *kept) bool { return at.Excludes(k.effectOffset, k.effectMs) }); i >= 0 {
		return t.records[:i], nil
	}
	return t.records, nil
}

// Image returns the state at a moment. Its offset is that of the last change up to then, or
// -1 before the cluster's first record.
func (t *Timeline) Image(at At) (*metadata.Image, error) {
	if at == (At{}) {
		return t.Latest, nil
	}
	records, err := t.upTo(at)
	if err != nil {
		return nil, err
	}
	return replayKept(t.Base, records, nil)
}

// Explain is ReadExplanation for a timeline.
func (t *Timeline) Explain(at At, candidates ...Object) (*Explanation, error) {
	records, err := t.upTo(at)
	if err != nil {
		return nil, err
	}
	img, err := t.Image(at)
	if err != nil {
		return nil, err
	}
	return explainFirst(img, candidates, func(objects []Object) (*History, error) {
		past := newHistory(objects)
		past.begin(t.Base, nil, Extent{})
		_, err := replayKept(t.Base, records, past)
		return past.finish(img), err
	})
}
