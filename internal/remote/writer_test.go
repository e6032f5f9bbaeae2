package remote

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// leader is a Writer with its own view of a bucket. Each of its segments has one offset.
type leader struct {
	*Writer
	t    *testing.T
	view *memstore.Store
}

func newLeader(t *testing.T, bucket *memstore.Store, epoch protocol.LeaderEpoch) leader {
	view := bucket.Direct()
	return leader{&Writer{Partition: Partition{Store: view, Prefix: "p/"}, Epoch: epoch}, t, view}
}

// firstLeader has committed one segment in epoch 1.
func firstLeader(t *testing.T) leader {
	l := newLeader(t, memstore.New(), 1)
	l.takeOver()
	l.must(l.extend(1))
	return l
}

func (l leader) successor() leader { return newLeader(l.t, l.view, l.Epoch+1) }

func (l leader) must(err error) {
	if l.t.Helper(); err != nil {
		l.t.Fatal(err)
	}
}

func (l leader) takeOver() { l.must(l.TakeOver(l.t.Context(), Manifest{})) }

// takeOverAround runs a function after the leader has read the head, and before it writes its manifest.
func (l leader) takeOverAround(between func()) {
	l.view.SetHook(func(_ context.Context, r memstore.Request) error {
		if r.Op == memstore.Put && r.Key == l.Prefix+(ID{l.Epoch, 1}).ManifestName() {
			between()
		}
		return nil
	})
	l.takeOver()
}

func (l leader) upload(base int64) Segment {
	id := l.NextUpload()
	s := Segment{Base: base, End: base + 1, Bytes: 2, IndexBytes: 1, Log: id, Meta: id}
	for _, name := range []string{s.LogName(), s.MetaName()} {
		l.must(l.put(l.t.Context(), name, objectstore.Bytes([]byte("ab"))))
	}
	return s
}

func logFrom(start int64) Replica {
	return Replica{LogStartOffset: start, Epochs: []storage.EpochEntry{{Epoch: 1, Start: start}}}
}

func (l leader) extend(count int64) error {
	var segments []Segment
	for i := range count {
		segments = append(segments, l.upload(l.Manifest.End+i))
	}
	return l.Commit(l.t.Context(), l.Manifest.Next(logFrom(0), l.Epoch, segments...))
}

func (l leader) expire(start int64) error {
	return l.Commit(l.t.Context(), l.Manifest.Next(logFrom(start), l.Epoch))
}

// commitLate commits as a leader does whose listing came just before the fence of its successor.
func (l leader) commitLate(start int64, segments ...Segment) error {
	return l.commit(l.t.Context(), l.Manifest.Next(logFrom(start), l.Epoch, segments...))
}

func (l leader) collect(before time.Time) {
	_, err := l.Collect(l.t.Context(), before)
	l.must(err)
}

func requireFenced(t *testing.T, err error) {
	if t.Helper(); !errors.Is(err, ErrFenced) {
		t.Fatalf("a former leader's commit returns %v, want ErrFenced", err)
	}
}

func TestFormerLeaderCommitsNothing(t *testing.T) {
	for _, extend := range []func(leader) error{
		func(l leader) error { return l.extend(1) },
		func(l leader) error { return l.commitLate(0, l.upload(1)) },
	} {
		former := firstLeader(t)
		next := former.successor()
		next.takeOverAround(func() { requireFenced(t, extend(former)) })
		if next.Manifest.End != 1 {
			t.Errorf("the successor continues at offset %d, want 1", next.Manifest.End)
		}
	}
}

// tornListing omits a key once, as a listing does that had passed its position before it was written.
type tornListing struct {
	objectstore.Store
	missed string
}

func (s *tornListing) List(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	objects, err := s.Store.List(ctx, q)
	objects = slices.DeleteFunc(objects, func(o objectstore.Object) bool { return o.Key == s.missed })
	s.missed = ""
	return objects, err
}

func TestFollowerRefusesAManifestBehindAFence(t *testing.T) {
	former := firstLeader(t)
	next := former.successor()
	follower := Partition{Store: &tornListing{former.view, next.Prefix + ID{Epoch: next.Epoch}.ManifestName()}, Prefix: next.Prefix}
	next.takeOverAround(func() {
		requireFenced(t, former.commitLate(0, former.upload(1)))
		if m, err := follower.LoadCommitted(t.Context(), nil); !errors.Is(err, ErrUncommitted) {
			t.Errorf("the follower relies on an uncommitted manifest: %+v, %v", m, err)
		}
	})
	if m, err := follower.LoadCommitted(t.Context(), nil); err != nil || m.ID != next.Manifest.ID {
		t.Errorf("after the takeover the follower gets %+v, %v", m, err)
	}
}

func TestCollectionIgnoresUncommittedManifests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		former := firstLeader(t)
		next, segment := former.successor(), former.Manifest.Segments[0]
		next.takeOverAround(func() {
			requireFenced(t, former.commitLate(1))
			time.Sleep(time.Hour)
			next.successor().collect(time.Now())
		})
		if err := next.CheckObjects(t.Context(), segment); err != nil {
			t.Fatalf("a committed segment was collected: %v", err)
		}
		next.must(next.expire(1))
		next.collect(time.Now().Add(-time.Minute))
		if err := next.CheckObjects(t.Context(), segment); err != nil {
			t.Fatalf("a segment was collected before its delay had passed: %v", err)
		}
		next.collect(time.Now().Add(time.Minute))
		if left, err := next.view.List(t.Context(), objectstore.Query{}); len(left) != 2 {
			t.Errorf("want only the manifest and its claim, got %v, %v", left, err)
		}
	})
}

func TestPagesFollowEveryChange(t *testing.T) {
	l := firstLeader(t)
	var known *Manifest
	for i, change := range []func() error{
		func() error { return l.extend(4 * pageSegments) },
		func() error { return l.expire(pageSegments + 5) },
		func() error { l = l.successor(); l.takeOver(); return l.extend(pageSegments) },
		func() error { return l.Commit(t.Context(), l.Manifest.Replace(l.upload(2*pageSegments+1))) },
		func() error { return l.Commit(t.Context(), l.Manifest.Cut(logFrom(0), 3*pageSegments+7)) },
	} {
		l.must(change())
		l.collect(time.Now().Add(time.Hour))
		for _, cached := range []*Manifest{known, nil} {
			m, err := l.LoadCommitted(t.Context(), cached)
			if known = m; err != nil || len(m.Pages) == 0 || !reflect.DeepEqual(m.Segments, l.Manifest.Segments) {
				t.Fatalf("after change %d a reader gets no pages or other segments: %v", i, err)
			}
		}
		if all, err := l.view.List(t.Context(), objectstore.Query{}); len(all) != len(known.Names())+2 {
			t.Fatalf("after change %d there are %d objects, and the manifest names %d: %v", i, len(all), len(known.Names()), err)
		}
	}
}

func TestOnlyFencesAreOrphansWithoutAManifest(t *testing.T) {
	former := newLeader(t, memstore.New(), 1)
	next := former.successor()
	expect := func(content string, want Garbage) {
		t.Helper()
		if left, err := next.Collect(t.Context(), time.Now().Add(time.Hour)); left != want || err != nil {
			t.Errorf("with %s: got %+v, %v; want %+v", content, left, err, want)
		}
	}
	expect("no object", Garbage{})
	former.must(former.fence(t.Context()))
	expect("a fence", Garbage{Waiting: true, Orphans: true})
	segment := former.upload(0)
	expect("a fence and a segment", Garbage{})
	next.must(next.CheckObjects(t.Context(), segment))
}

func TestCollectionKeepsSegmentsFromBeforeTheFirstManifest(t *testing.T) {
	former := firstLeader(t)
	earlier, page := former.Manifest.Segments[0], Page{ID: former.NextUpload()}
	former.must(former.put(t.Context(), page.name(), objectstore.Bytes(nil)))
	for n := range former.Manifest.ID.N + 1 {
		former.must(former.Store.Delete(t.Context(), former.Prefix+ID{former.Epoch, n}.ManifestName()))
	}
	first := former.successor()
	first.takeOver()
	first.upload(0) // it is never committed
	next := first.successor()
	next.takeOver()
	next.must(next.Commit(t.Context(), next.Manifest.Release(logFrom(5), next.Epoch)))
	left, err := next.Collect(t.Context(), time.Now().Add(time.Hour))
	if want := (Garbage{LostManifestObjects: 2, FirstLostManifestKey: next.Prefix + earlier.LogName()}); left != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", left, err, want)
	}
	next.must(next.CheckObjects(t.Context(), earlier))
	if all, err := next.view.List(t.Context(), objectstore.Query{}); len(all) != 4 {
		t.Errorf("want the manifest, its claim and the earlier segment, got %v, %v", all, err)
	}
}
