package backups

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/admin/internal/remotecheck"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

type countingStore struct {
	objectstore.Store
	gets atomic.Int64
}

func (s *countingStore) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	s.gets.Add(1)
	return s.Store.Get(ctx, key, position, length)
}

// history writes a point for each letter, from the time 1. A letter is the ID of the topic orders, and
// "-" its absence. The manifest of topic x is missing.
func history(t *testing.T, letters string, keepFromMs int64) (s Store, bucket *countingStore) {
	bucket = &countingStore{Store: memstore.New()}
	s.Backup.Cluster = remote.Cluster{Store: bucket, ID: protocol.UUID{1}}
	var checkpoint point.Metadata
	for i, letter := range []byte(letters) {
		var err error
		if i == 0 || letter != letters[i-1] {
			checkpoint, err = s.Backup.WriteMetadata(t.Context(), point.NewObject(int64(i), 1, 1), metadata.Empty())
		}
		p := &point.Point{ID: point.ID{TimeMs: int64(i + 1), Atomic: true}, KeepFromMs: keepFromMs, Metadata: checkpoint}
		if letter != '-' {
			p.Topics = []point.Topic{{ID: protocol.UUID{letter}.String(), Name: "orders", Partitions: make([]point.Partition, 1)}}
		}
		if letter == 'x' {
			p.Topics[0].Partitions[0] = point.Partition{From: 1, End: 1, Manifest: &remote.ID{N: 1}}
		}
		if err == nil {
			err = s.Backup.Write(t.Context(), p)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.Points = slices.Insert(s.Points, 0, p.ID)
	}
	return s, bucket
}

var orders = Query{Topics: []string{"orders"}, Needs: func(string) bool { return true }}

func TestDeletedTopicIsFoundWithFewReads(t *testing.T) {
	for _, later := range []int{0, 1, 2, 3, 4, 7, 8, 9, 200} {
		s, bucket := history(t, "aa--b"+strings.Repeat("-", later), 0)
		c, err := s.Choose(t.Context(), orders)
		if err != nil || c.Point.ID.TimeMs != 5 || bucket.gets.Load() > 20 {
			t.Fatalf("%d later points: got %+v and %v after %d reads", later, c.Point, err, bucket.gets.Load())
		}
		if notes := s.Namesakes(t.Context(), c.Point.ID, &c.Point.Topics[0]); len(notes) != 1 || !strings.Contains(notes[0], "00:00.002Z") {
			t.Errorf("got the namesakes %q", notes)
		}
	}
}

func TestBrokenTopicIsNotReplacedByANamesake(t *testing.T) {
	s, _ := history(t, "a"+strings.Repeat("x", maxSkipped+2), 0)
	if c, err := s.Choose(t.Context(), orders); err == nil || !strings.Contains(err.Error(), "skipped 2 more") {
		t.Errorf("got %+v and %v", c.Point, err)
	}
}

func TestOnlyExpiredPointsMayLackTieredObjects(t *testing.T) {
	s, bucket := history(t, "xxxxxa", 4)
	r, err := remotecheck.CheckBackup(t.Context(), s.Backup, s.Points, remotecheck.Options{CRC: true})
	if err != nil || r.Expired != 3 || r.Broken != 2 || r.NewestWholeMs != 6 || len(r.Faults) != 1 || r.Faults[0].OldestMs != 4 {
		t.Errorf("got %+v and %v", r, err)
	}
	if got := bucket.gets.Load(); got != 10 {
		t.Errorf("got %d reads, want those of 6 points, 2 checkpoints, 1 manifest, and the newest point again", got)
	}
}
