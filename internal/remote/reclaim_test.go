package remote

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// uploadHistory uploads a log that has one record in each of the epochs, as segments with these ends.
func (l leader) uploadHistory(epochs []protocol.LeaderEpoch, ends ...int64) (segments []Segment) {
	log, err := storage.OpenLog(vfs.NewMem(), "/t-0", storage.LogOptions{Config: storage.DefaultLogConfig()})
	l.must(err)
	for _, epoch := range epochs {
		builder := batch.NewBuilder(batch.Options{})
		builder.Append(batch.Record{Timestamp: 1})
		b, err := builder.Build()
		l.must(err)
		_, err = log.AppendAsLeader(b, epoch, storage.AppendOptions{})
		l.must(err)
		l.must(log.Roll())
	}
	var base int64
	for _, end := range ends {
		export, err := log.Export(base, end)
		l.must(err)
		index, crc, err := BuildIndex(l.t.Context(), export)
		l.must(err)
		s, err := l.Upload(l.t.Context(), l.NextUpload(), export, index, crc, time.Now())
		l.must(err)
		export.Release()
		segments, base = append(segments, s), end
	}
	return segments
}

func TestReclaimUsesOnlyTheLeadersHistory(t *testing.T) {
	for _, c := range []struct {
		name            string
		epoch           protocol.LeaderEpoch // of the leader's records from offset 2 on
		end, localStart int64                // of the manifest, and of the leader's log
		lost            bool                 // the bucket lacks offsets 2 and 3 of epoch 3
		want            string               // the segments as BASE-END/UPLOAD, and how many stay abandoned
	}{
		{"the first history", 2, 2, 6, false, "0-2/0 2-4/1 4-6/2 and 3"},
		{"the second history", 3, 2, 6, false, "0-2/0 2-4/4 4-6/5 and 3"},
		{"the local records begin within a segment", 3, 2, 5, false, "0-2/0 2-4/4 4-5/5 and 4"},
		{"the manifest ends within a segment", 3, 1, 4, false, "0-2/3 2-4/4 and 4"},
		{"another history", 4, 2, 6, false, ""},
		{"the segments end too early", 3, 2, 7, false, ""},
		{"an object is lost", 3, 2, 6, true, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLeader(t, memstore.New(), 5)
			l.takeOver()
			first := l.uploadHistory([]protocol.LeaderEpoch{1, 1, 2, 2, 2, 2}, 2, 4, 6)
			second := l.uploadHistory([]protocol.LeaderEpoch{1, 1, 3, 3, 3, 3}, 2, 4, 6)
			r := Replica{LocalStart: c.localStart, LEO: 8, Epochs: []storage.EpochEntry{{Epoch: 1}, {Epoch: c.epoch, Start: 2}}}
			first[0].End = c.end
			l.must(l.Commit(t.Context(), Manifest{Abandoned: append(first[1:], second...)}.Next(r, l.Epoch, first[0])))
			if c.lost {
				l.must(l.Store.Delete(t.Context(), l.Prefix+second[1].LogName()))
			}
			next, err := l.Reclaim(t.Context(), r, noProducers())
			l.must(err)
			var got string
			if next != nil {
				l.must(l.Commit(t.Context(), *next))
				for _, s := range next.Segments {
					got += fmt.Sprintf("%d-%d/%d ", s.Base, s.End, s.Log.N)
				}
				got += fmt.Sprint("and ", len(next.Abandoned))
				if match := next.Match(r); match != c.localStart {
					t.Errorf("the manifest matches the log up to offset %d, want %d", match, c.localStart)
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestReclaimPassesOverASegmentThatIsLostAfterASearch(t *testing.T) {
	l := newLeader(t, memstore.New(), 5)
	l.takeOver()
	history := []protocol.LeaderEpoch{1, 1, 2, 2}
	first, second := l.uploadHistory(history, 2, 4), l.uploadHistory(history, 2, 4)
	r := Replica{LocalStart: 4, LEO: 5, Epochs: []storage.EpochEntry{{Epoch: 1}, {Epoch: 2, Start: 2}}}
	l.must(l.Commit(t.Context(), Manifest{Abandoned: []Segment{first[1], second[1]}}.Next(r, l.Epoch, first[0])))
	for i, want := range [][]Segment{first[1:], second[1:]} {
		if found, err := l.Reclaimable(t.Context(), r); err != nil || !slices.Equal(found, want) {
			t.Errorf("search %d has found %+v and %v, want %+v", i, found, err, want)
		}
		l.must(l.Store.Delete(t.Context(), l.Prefix+first[1].LogName()))
	}
}

// A segment that is shortened gets a new producer snapshot, so the loss of its own must not keep the gap open.
func TestReclaimUsesASegmentWhoseProducerSnapshotIsLost(t *testing.T) {
	l := newLeader(t, memstore.New(), 5)
	l.takeOver()
	segments := l.uploadHistory([]protocol.LeaderEpoch{1, 1, 2, 2}, 2, 4)
	r := Replica{LocalStart: 3, LEO: 5, Epochs: []storage.EpochEntry{{Epoch: 1}, {Epoch: 2, Start: 2}}}
	l.must(l.Commit(t.Context(), Manifest{Abandoned: segments[1:]}.Next(r, l.Epoch, segments[0])))
	index, err := Download(t.Context(), l.Store, l.Prefix+segments[1].MetaName(), 0, segments[1].IndexBytes)
	l.must(err)
	l.must(l.put(t.Context(), segments[1].MetaName(), objectstore.Bytes(index)))

	next, err := l.Reclaim(t.Context(), r, noProducers())
	l.must(err)
	if next == nil || next.End != r.LocalStart {
		t.Fatalf("got the manifest %+v, want one that ends at offset %d", next, r.LocalStart)
	}
	l.must(l.CheckObjects(t.Context(), next.Segments[1]))
}
