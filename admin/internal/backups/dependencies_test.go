package backups

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

var lender = protocol.UUID{2}

// borrowing writes five points. The second and the third list a segment of the lender, which is not in the bucket.
func borrowing(t *testing.T) Store {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	own, topic := protocol.UUID{1}, protocol.UUID{3}
	s := Store{ID: own.String(), URL: "s3://b", Backup: point.Backup{Cluster: remote.Cluster{Store: memstore.New(), ID: own}}}
	origin := metadata.Origin{Store: lender, Topic: topic, Point: "p", State: metadata.RestoreCopying}
	delta := imagetest.Delta(t, metadata.Empty(),
		&record.Topic{Name: "orders", TopicID: topic},
		&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "orders", Name: metadata.OriginConfig, Value: new(origin.String())})
	empty, err := s.Backup.WriteMetadata(t.Context(), point.NewObject(1, 1, 1), metadata.Empty())
	must(err)
	restored, err := s.Backup.WriteMetadata(t.Context(), point.NewObject(2, 1, 1), delta.Apply(2, 1, 0))
	must(err)

	segments := remote.Manifest{End: 1, Segments: []remote.Segment{{End: 1, Bytes: 1, IndexBytes: 1}}}
	w := remote.Writer{Partition: s.Backup.Partition(topic, 0)}
	must(w.TakeOver(t.Context(), *segments.Borrow(remote.Cluster{ID: lender}.Partition(topic, 0), "orders")))
	for ms := int64(1); ms <= 5; ms++ {
		if ms == 4 {
			must(w.Commit(t.Context(), segments))
		}
		p := &point.Point{ID: point.ID{TimeMs: ms, Atomic: true}, Metadata: empty}
		if ms > 1 {
			p.Metadata, p.Topics = restored, []point.Topic{{ID: topic.String(), Name: "orders", Partitions: []point.Partition{{From: 1, End: 1, Manifest: new(w.Manifest.ID)}}}}
		}
		must(s.Backup.Write(t.Context(), p))
		s.Points = slices.Insert(s.Points, 0, p.ID)
	}
	return s
}

func TestThePointsThatNeedAnotherStoreAreListed(t *testing.T) {
	s := borrowing(t)
	got, err := s.Dependencies(t.Context())
	if want := []Dependency{{s.ID, lender.String(), 2, 3}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
}

func TestAPointThatNeedsAnAbsentStoreIsNotSkipped(t *testing.T) {
	s := borrowing(t)
	s.Points = s.Points[2:]
	c, err := s.Choose(t.Context(), Query{Needs: func(string) bool { return true }})
	if want := "copy the folder " + lender.String() + " to s3://b"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %+v and %v, want an error with %q", c.Point, err, want)
	}
}
