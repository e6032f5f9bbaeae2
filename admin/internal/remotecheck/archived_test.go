package remotecheck

import (
	"context"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
	"github.com/klamm/klamm/internal/remote/point"
)

// thawed lists every object as archived, as a store does that holds temporary copies of them.
type thawed struct{ *memstore.Store }

func (s thawed) List(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	listed, err := s.Store.List(ctx, q)
	for i := range listed {
		listed[i].Archived = true
	}
	return listed, err
}

func TestArchivedObjectsAreLostWhileTheyRefuseReads(t *testing.T) {
	store := memstore.New()
	b := point.Backup{Cluster: remote.Cluster{Store: thawed{store}}}
	folder, segment := b.Partition(b.ID, 0), remote.Segment{End: 1, Bytes: 2, IndexBytes: 1}
	data := point.Range{Object: point.NewObject(1, 1, 1), Bytes: 2}
	keys := []string{folder.Prefix + segment.LogName(), b.DataKey(data.Object), folder.Prefix + segment.MetaName()}
	for _, key := range keys {
		storetest.Put(t, store, key, "xx")
	}
	for _, want := range []int{0, 1} {
		c := &Points{Backup: b}
		faults, err := c.objects.checkSegments(t.Context(), folder, []remote.Segment{segment})
		if err != nil || len(faults) != want || want > 0 && !strings.Contains(faults[0].Message, keys[0]+": the object is archived") {
			t.Errorf("the segment has the faults %v, %v; want %d", faults, err, want)
		}
		lost, err := c.checkBatches(t.Context(), data)
		if err != nil || len(lost) != want || want > 0 && !strings.Contains(lost[0].Message, keys[1]+": the object is archived") {
			t.Errorf("the backup has lost %v, %v; want %d", lost, err, want)
		}
		store.Archive(keys[0])
		store.Archive(keys[1])
	}
}
