package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// At is a moment in the log. The zero value is the log's end.
type At struct {
	// Offset is the last record to include.
	Offset *int64
	// Time excludes the batches that were written later.
	Time time.Time
}

// A number in this range is a time in milliseconds, as dumps print it. It spans the years 2017 to
// 2286, and no metadata log has that many records.
const minEpochMs, maxEpochMs = 1_500_000_000_000, 9_999_999_999_999

// ParseAt reads an offset such as 5541 or 5,541, a time such as 2026-01-31T12:00:00Z,
// "2026-01-31 12:00:00" or 1769860800000, a duration such as 5m or 7d for that long ago, or now.
func ParseAt(text string) (At, error) {
	if text == "now" {
		return At{}, nil
	}
	switch n, err := grammar.Integer(text); {
	case err == nil && n >= minEpochMs && n <= maxEpochMs:
		return At{Time: time.UnixMilli(n)}, nil
	case err == nil && n >= 0:
		return At{Offset: &n}, nil
	}
	if t, err := grammar.Time(text, time.Now()); err == nil {
		return At{Time: t}, nil
	}
	// The grammar refuses times before 1970, which here only precede the log.
	if t, err := time.Parse(time.RFC3339, text); err == nil && !t.IsZero() {
		return At{Time: t}, nil
	}
	if d, err := grammar.Duration(strings.TrimPrefix(text, "-")); err == nil && d >= 0 {
		return At{Time: time.Now().Add(-d)}, nil
	}
	return At{}, fmt.Errorf("%q is neither an offset nor a time such as 2006-01-02T15:04:05Z, 2006-01-02, 5m (ago) or now", text)
}

// Excludes reports whether a record with this offset and time comes after the moment.
func (at At) Excludes(offset, timeMs int64) bool {
	return (at.Offset != nil && offset > *at.Offset) || (!at.Time.IsZero() && timeMs > at.Time.UnixMilli())
}

// Load is ReadImage of Files(path).
func Load(path string, at At) (*metadata.Image, error) { return ReadImage(Files(path), at) }

// ReadImage builds the image at a moment, from the newest checkpoint before it and the log
// after that checkpoint.
//
// The files of a Kafka node may end in records that its quorum has not committed.
func ReadImage(src Source, at At) (*metadata.Image, error) {
	return again(func() (*metadata.Image, error) { return load(src, at, nil) })
}

// again retries a read during which a running node removed a file after a new snapshot.
func again[T any](read func() (T, error)) (T, error) {
	for range 4 {
		if v, err := read(); !errors.Is(err, fs.ErrNotExist) {
			return v, err
		}
	}
	return read()
}

// observer follows a replay.
type observer interface {
	// begin receives the state in the checkpoint, if the replay starts from one.
	begin(img *metadata.Image, voters *record.Voters, extent Extent)
	// replay passes a record to delta, unless it is a control record.
	replay(delta *metadata.Delta, e record.Entry, epoch protocol.ControllerEpoch) error
}

// load is one attempt of ReadImage. With an observer, it starts as early as the source allows.
func load(src Source, at At, past observer) (*metadata.Image, error) {
	l, err := replayUpTo(src, at, past)
	if err != nil {
		return nil, err
	}
	return l.image, nil
}

func replayUpTo(src Source, at At, past observer) (*loader, error) {
	extent, err := src.Extent()
	if err != nil {
		return nil, err
	}
	l := newLoader(at, past)
	l.selection, _ = src.(Selective)
	if err := l.start(src, extent); err != nil {
		return nil, err
	}
	if err := src.ReadLog(l.next, l.batch); err != nil && !errors.Is(err, errReached) {
		return nil, err
	}
	l.publish()
	if l.image.Offset() < 0 && at != (At{}) {
		return nil, fmt.Errorf("%s holds nothing that early%s", src, earliest(src, extent))
	}
	return l, nil
}

// earliest names the first moment of which the source has the state, as the end of a message. It
// returns "" if that cannot be read.
func earliest(src Source, extent Extent) (text string) {
	found := func(offset, timeMs int64) error {
		text = fmt.Sprintf("; the earliest state is at offset %d, %s", offset, timeText(timeMs))
		return errReached
	}
	if extent.Start == 0 {
		_ = src.ReadLog(0, func(b batch.Batch) error { return found(b.BaseOffset(), b.MaxTimestamp()) })
	} else if i := slices.IndexFunc(extent.Checkpoints, func(id snapshot.ID) bool { return id.Offset >= extent.Start }); i >= 0 {
		id := extent.Checkpoints[i]
		if header, err := src.ReadCheckpoint(id, func(record.Record) error { return errReached }); errors.Is(err, errReached) {
			_ = found(max(id.Offset-1, 0), header.LastTimestampMs)
		}
	}
	return text
}

// errReached ends a read at the first record after the wanted moment.
var errReached = errors.New("reached the wanted moment")

// loader replays records as replay.Replayer does, without a log to append to.
type loader struct {
	at    At
	past  observer // nil if only the result matters
	image *metadata.Image
	delta *metadata.Delta
	next  int64 // offset of the next record to replay
	inTxn bool  // a metadata transaction is open
	// quorum is the state from the control records.
	quorum snapshot.Quorum
	// selection, if set, chooses the topics whose partitions are replayed. selected has their IDs.
	selection Selective
	selected  map[protocol.UUID]bool

	// last, epoch and timeMs describe the last record in delta, if pending is set.
	pending bool
	last    int64
	epoch   protocol.ControllerEpoch
	timeMs  int64
}

func newLoader(at At, past observer) *loader {
	return &loader{at: at, past: past, image: metadata.Empty(), delta: metadata.NewDelta(metadata.Empty()), selected: map[protocol.UUID]bool{}}
}

// skips reports whether a record is about a partition outside the selection. It must see every record.
func (l *loader) skips(rec record.Record) bool {
	if l.selection == nil {
		return false
	}
	switch r := rec.(type) {
	case *record.Topic:
		if l.selection.WantsPartitionsOf(r.Name) {
			l.selected[r.TopicID] = true
		}
	case *record.Partition:
		return !l.selected[r.TopicID]
	case *record.PartitionChange:
		return !l.selected[r.TopicID]
	}
	return false
}

// start loads the checkpoint from which the replay continues, if it needs one.
func (l *loader) start(src Source, extent Extent) error {
	candidates := slices.Clone(extent.Checkpoints)
	switch {
	case l.past == nil || extent.Start < 0:
		slices.Reverse(candidates)
	case extent.Start == 0:
		candidates = nil
	default:
		candidates = slices.DeleteFunc(candidates, func(id snapshot.ID) bool { return id.Offset < extent.Start })
	}
	for _, id := range candidates {
		// The checkpoint 0-0 holds the bootstrap records, which the log repeats.
		if l.next == 0 && (id.Offset > 0 || extent.Start < 0) {
			if err := l.checkpoint(src, extent, id); err != nil {
				return err
			}
		}
	}
	switch {
	case l.at == (At{}) || l.next > 0 || len(candidates) == 0 || extent.Start <= 0:
		return nil
	case extent.NewestOnly:
		return fmt.Errorf("%s serves nothing that early: it offers only its newest snapshot, and a node's directory may hold more%s", src, earliest(src, extent))
	}
	return fmt.Errorf("%s holds nothing that early: its log begins at offset %d, after a snapshot%s", src, extent.Start, earliest(src, extent))
}

// checkpoint loads a checkpoint, unless it is later than the wanted moment.
func (l *loader) checkpoint(src Source, extent Extent, id snapshot.ID) error {
	if l.at.Excludes(id.Offset-1, math.MinInt64) {
		return nil
	}
	delta := metadata.NewDelta(metadata.Empty())
	header, err := src.ReadCheckpoint(id, func(rec record.Record) error {
		if l.skips(rec) {
			return nil
		}
		return delta.Replay(rec)
	})
	if err != nil || l.at.Excludes(id.Offset-1, header.LastTimestampMs) {
		return err
	}
	l.delta, l.next, l.quorum = delta, id.Offset, header.KRaft
	l.note(max(id.Offset-1, 0), id.Epoch, header.LastTimestampMs)
	l.publish()
	if l.past != nil {
		l.past.begin(l.image, header.KRaft.Voters, extent)
	}
	return nil
}

func (l *loader) note(offset int64, epoch protocol.ControllerEpoch, timeMs int64) {
	l.last, l.epoch, l.timeMs, l.pending = offset, epoch, timeMs, true
}

// publish applies the replayed records to the image. It discards an open transaction.
func (l *loader) publish() {
	if l.pending && !l.inTxn {
		l.image = l.delta.Apply(l.last, l.epoch, l.timeMs)
	}
	l.delta, l.pending = metadata.NewDelta(l.image), false
}

func (l *loader) batch(b batch.Batch) error {
	if b.NextOffset() <= l.next {
		return nil
	}
	if b.BaseOffset() > l.next {
		return fmt.Errorf("the log continues at offset %d, and the records from %d on are missing: name a directory that has them or a checkpoint",
			b.BaseOffset(), l.next)
	}
	if l.at.Excludes(l.next, b.MaxTimestamp()) {
		return errReached
	}
	return record.Each(b, func(e record.Entry) error {
		if e.Offset < l.next {
			return nil
		}
		if l.at.Excludes(e.Offset, b.MaxTimestamp()) {
			return errReached
		}
		if err := l.record(e, b); err != nil {
			return fmt.Errorf("offset %d: %w", e.Offset, err)
		}
		l.next = e.Offset + 1
		return nil
	})
}

func (l *loader) record(e record.Entry, b batch.Batch) error {
	switch e.Record.(type) {
	case *record.BeginTransaction:
		l.publish()
		l.inTxn = true
	case *record.EndTransaction:
		l.inTxn = false
	case *record.AbortTransaction:
		l.delta, l.inTxn = metadata.NewDelta(l.image), false
	}
	switch c := e.Control.(type) {
	case *record.KRaftVersion:
		l.quorum.Version = c.Version
	case *record.Voters:
		l.quorum.Voters = c
	}
	epoch := protocol.ControllerEpoch(b.LeaderEpoch())
	l.note(e.Offset, epoch, b.MaxTimestamp())
	if l.skips(e.Record) {
		return nil
	}
	return replayEntry(l.delta, e, epoch, l.past)
}

// replayEntry passes a record to delta, through past unless that is nil.
func replayEntry(delta *metadata.Delta, e record.Entry, epoch protocol.ControllerEpoch, past observer) error {
	switch {
	case past != nil:
		return past.replay(delta, e, epoch)
	case e.Record != nil:
		return delta.Replay(e.Record)
	}
	return nil
}
