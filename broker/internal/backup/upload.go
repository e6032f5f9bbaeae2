package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// Objects are uploaded one at a time, which leaves the processors to the clients, unless that
	// would take longer than leisure. Then they overlap as far as tier.Service.BackupUploads allows.
	leisure = 10 * time.Second
	// uploadWindow, or a longer interval, is how long a round starts uploads. A point then saves the progress.
	uploadWindow = time.Minute
	// pageExtents is how many extents a page lists.
	pageExtents = 64
)

var errCatchingUp = errors.New("the backup is catching up with its records")

// piece is a run of batches on its way into an extent. Its error is nil once it is stored.
type piece struct {
	run    *storage.Export
	extent point.Extent
	err    error
}

func (s *Service) runWrites(ctx context.Context) {
	for wait.Receive(ctx, s.writeDue) {
		s.mu.Lock()
		r, due := s.round, s.round.writing && !s.round.opened
		s.mu.Unlock()
		if due {
			until(ctx, r.replaced, func(ctx context.Context) { r.output = s.write(ctx, r) })
			close(r.written)
		}
	}
}

// until runs work with a context that ends when a channel is closed.
func until(ctx context.Context, stop <-chan struct{}, work func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		wait.Receive(ctx, stop)
		cancel()
	})
	work(ctx)
	cancel()
	watcher.Wait()
}

// write uploads the broker's part of a point.
func (s *Service) write(ctx context.Context, r *round) (out response) {
	var plans []*plan
	for _, c := range r.cuts {
		if c.err == nil {
			p := r.plan(c, sizes(s.cfg.ObjectBytes))
			if errors.Is(p.err, protocol.ErrOffsetOutOfRange) && s.renewManifest(c) {
				p = r.plan(c, sizes(s.cfg.ObjectBytes))
			}
			plans = append(plans, p)
		}
	}
	s.mu.Lock()
	r.opened, out.SettledMs = true, s.requestRecopiesLocked(r, plans)
	s.mu.Unlock()
	s.upload(ctx, r.backup, r.TimeMs, plans, max(uploadWindow, saturate.Millis(r.IntervalMs)))
	for _, p := range plans {
		next, err := p.outcome()
		if next != nil {
			s.writePages(ctx, r, next)
		}
		if err != nil || !reflect.DeepEqual(*next, r.previous.Partition(p.cut.TopicID, p.cut.Index)) {
			out.Results = append(out.Results, result{p.cut.key, next, errorText(err), p.lostRecords && next != nil})
		}
	}
	return out
}

// renewManifest gives a cut the segments that tiering has moved to the bucket since the round began. It
// reports false if the newer manifest has lost records at the cut's start, or has any that were not stable at the cut.
// A restore that borrows such segments would show a part of a transaction that the point aborts.
func (s *Service) renewManifest(c *cut) bool {
	m, _ := s.cfg.Tier.Manifest(c.partition, c.TierState) // Without a manifest, the plan's error stands.
	if m == nil || m.End > min(c.stableAtEnd, c.end) || m.LogStartOffset > c.start {
		return false
	}
	c.manifest = m
	return true
}

// upload stores the pieces of plans, and releases their files. It starts no object after the window
// or after a failure of the bucket.
func (s *Service) upload(ctx context.Context, b point.Backup, timeMs int64, plans []*plan, window time.Duration) {
	began := time.Now()
	uploads, failed := errgroup.WithContext(ctx)
	room := s.cfg.Tier.BackupUploads()
	objects := pack(plans, s.cfg.ObjectBytes)
	for i, o := range objects {
		if err := room.Acquire(ctx); err != nil {
			o.finish(err)
			o.release()
			continue
		}
		name := s.newObject(timeMs)
		turn, endTurn := context.WithDeadline(ctx, began.Add(leisure*time.Duration(i+1)/time.Duration(len(objects))))
		uploads.Go(func() error {
			defer endTurn()
			defer room.Release()
			defer o.release()
			if err := context.Cause(failed); err != nil || time.Since(began) > window {
				o.finish(cmp.Or(err, errCatchingUp))
				return nil
			}
			return s.put(ctx, b, name, o)
		})
		<-turn.Done()
	}
	_ = uploads.Wait() // the pieces have the errors
}

// object is the pieces of a data object.
type object []*piece

// pack assigns pieces to objects. The partitions take turns, so that a backlog delays no other.
func pack(plans []*plan, objectBytes int64) (objects []object) {
	var turns [][]object
	free := int64(0)
	for _, p := range plans {
		for i, piece := range p.pieces {
			if i == len(turns) {
				turns = append(turns, nil)
			}
			switch size := piece.run.Bytes; {
			case !piece.extent.Shared:
				turns[i] = append(turns[i], object{piece})
			case size > free:
				objects, free = append(objects, object{piece}), objectBytes-size
			default:
				objects[len(objects)-1], free = append(objects[len(objects)-1], piece), free-size
			}
		}
	}
	return append(objects, slices.Concat(turns...)...)
}

func (o object) release() {
	for _, p := range o {
		p.run.Release()
	}
}

func (o object) finish(err error) {
	for _, p := range o {
		p.err = err
	}
}

// put stores the pieces whose batches are intact.
func (s *Service) put(ctx context.Context, b point.Backup, name point.Object, pieces object) error {
	var intact object
	var body objectstore.Body
	for _, p := range pieces {
		p.extent.Object, p.extent.Position = name, body.Size
		if p.err = p.run.Scan(ctx, p.extent.Extend); p.err == nil {
			body.CRC32C = objectstore.JoinCRC32C(body.CRC32C, p.extent.CRC32C(), p.extent.Bytes)
			intact, body.Size = append(intact, p), body.Size+p.extent.Bytes
		}
	}
	body.ReaderAt = intact
	if len(intact) == 0 {
		return nil
	}
	err := s.cfg.Tier.AdmitUpload(ctx, body.Size)
	if err == nil {
		put := func() error { return b.Store.Put(ctx, b.DataKey(name), body) }
		err = retry(ctx, func() error { return s.cfg.Tier.BackupUploads().Measure(ctx, body.Size, put) })
	}
	intact.finish(err)
	return err
}

// ReadAt implements io.ReaderAt, once the pieces have their positions.
func (o object) ReadAt(buf []byte, position int64) (total int, _ error) {
	first := sort.Search(len(o), func(i int) bool { return o[i].extent.Position+o[i].extent.Bytes > position })
	for _, p := range o[first:] {
		n, err := p.run.ReadAt(buf[total:], max(position-p.extent.Position, 0))
		total += n
		if err != io.EOF {
			return total, err
		}
	}
	return total, io.EOF
}

// retry repeats a request to the bucket a few times.
func retry(ctx context.Context, request func() error) error {
	backoff := wait.NewBackoff(attemptPause, 2*attemptPause)
	err := request()
	for i := 1; i < attempts && err != nil && backoff.Sleep(ctx); i++ {
		err = request()
	}
	return err
}

// writePages moves extents that will not be merged out of the point. The next round repeats what fails.
func (s *Service) writePages(ctx context.Context, r *round, p *point.Partition) {
	for i := 0; i+pageExtents <= firstShared(p.Extents); i++ {
		if p.Extents[i].IsPage() {
			continue
		}
		page, err := r.backup.WritePage(ctx, s.newObject(r.TimeMs), p.Extents[i:i+pageExtents])
		if err != nil {
			return
		}
		p.Extents = slices.Concat(p.Extents[:i], []point.Extent{page}, p.Extents[i+pageExtents:])
	}
}
