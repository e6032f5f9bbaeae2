package remotecheck

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const sharedObject = point.Object("0000000000001-1-2")

// sharingPoints writes three points, at 1, 2 and 3 ms. One object has ten bytes for each of the topics a,
// b and c, and the last point lacks b.
func sharingPoints(t *testing.T) (b point.Backup, bucket *memstore.Store, ids []point.ID) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	bucket = memstore.New()
	b.Cluster = remote.Cluster{Store: bucket, ID: protocol.UUID{1}}
	checkpoint, err := b.WriteMetadata(t.Context(), point.NewObject(1, 1, 1), metadata.Empty())
	must(err)
	var topics []point.Topic
	var data []byte
	for i, name := range []string{"a", "b", "c"} {
		r := point.Range{Object: sharedObject, Position: int64(len(data))}
		r.Extend([]byte(strings.Repeat(name, 10)))
		data = append(data, strings.Repeat(name, 10)...)
		topics = append(topics, point.Topic{
			ID: protocol.UUID{1, byte(i)}.String(), Name: name, Partitions: []point.Partition{{End: 1, Extents: []point.Extent{{Range: r, End: 1}}}},
		})
	}
	must(bucket.Put(t.Context(), b.DataKey(sharedObject), objectstore.Bytes(data)))
	for ms := int64(1); ms <= 3; ms++ {
		if ms == 3 {
			topics = slices.Delete(topics, 1, 2)
		}
		p := &point.Point{ID: point.ID{TimeMs: ms, PreviousMs: ms - 1, Atomic: true}, Metadata: checkpoint, Topics: topics}
		must(b.Write(t.Context(), p))
		ids = slices.Insert(ids, 0, p.ID)
	}
	return b, bucket, ids
}

func TestEachObjectIsReadOnce(t *testing.T) {
	b, bucket, ids := sharingPoints(t)
	r, err := CheckBackup(t.Context(), b, ids, Options{CRC: true})
	if err != nil || r.Whole != 3 || len(r.Faults)+len(r.Missing) != 0 {
		t.Errorf("got %+v and %v", r, err)
	}
	if got := bucket.Counts().Gets; got != 6 {
		t.Errorf("got %d reads, want those of 3 points, the checkpoint, the shared object, and the newest point again", got)
	}
}

func TestDamageInASharedObjectBreaksOnlyThePointsThatHaveIt(t *testing.T) {
	b, bucket, ids := sharingPoints(t)
	bucket.Corrupt(b.DataKey(sharedObject), 15)
	r, err := CheckBackup(t.Context(), b, ids, Options{CRC: true, Repair: true})
	if err != nil || r.Whole != 1 || r.Broken != 2 || r.NewestWholeMs != 3 || len(r.Faults) != 1 || !slices.Equal(r.Faults[0].Topics, []string{"b"}) {
		t.Fatalf("got %+v and %v", r, err)
	}
	if suspects, err := b.Suspects(t.Context()); err != nil || !slices.Equal(suspects, []point.Object{sharedObject}) || r.Repairing != 1 {
		t.Errorf("the brokers are asked to check %v, with the error %v", suspects, err)
	}
	for ms, broken := range map[int64]int{2: 1, 3: 0, 9: 0} {
		r, err := CheckBackup(t.Context(), b, ids, Options{CRC: true, At: time.UnixMilli(ms)})
		if err != nil || r.Broken != broken || r.Whole != 1-broken {
			t.Errorf("the point up to %d ms: got %+v and %v", ms, r, err)
		}
	}
	if _, err := CheckBackup(t.Context(), b, ids, Options{At: time.UnixMilli(0)}); err == nil {
		t.Error("a time before all points is accepted")
	}
}

func TestAMissingPointIsListed(t *testing.T) {
	b, bucket, ids := sharingPoints(t)
	if err := bucket.Delete(t.Context(), b.Key(ids[1])); err != nil {
		t.Fatal(err)
	}
	r, err := CheckBackup(t.Context(), b, slices.Delete(ids, 1, 2), Options{})
	if err != nil || r.Whole != 2 || !slices.Equal(r.Missing, []point.Loss{{FromMs: 2, ToMs: 2}}) {
		t.Errorf("got %+v and %v", r, err)
	}
}
