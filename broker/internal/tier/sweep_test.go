package tier

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestSweepsBackOffWhileATopicIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, cluster := memstore.New(), remote.Cluster{ID: protocol.UUID{1}}
		if err := store.Put(t.Context(), cluster.TopicPrefix(protocol.UUID{2})+"0/segment", objectstore.Bytes(nil)); err != nil {
			t.Fatal(err)
		}
		var seconds []int
		start := time.Now()
		store.SetHook(func(_ context.Context, r memstore.Request) error {
			if strings.HasSuffix(r.Key, "/topics/") {
				seconds = append(seconds, int(time.Since(start).Seconds()))
			}
			return nil
		})
		s := New(Config{Store: store, Interval: time.Second, FS: vfs.OS(), Dir: t.TempDir()}, zerolog.Nop())
		apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: cluster.ID, StoreMarked: true})
		<-s.sweep.wake
		s.bucket.checked = cluster.ID
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		defer cancel()
		s.runSweeps(ctx)
		if want := []int{0, 1, 3, 7, 15, 25, 35}; !slices.Equal(seconds, want) {
			t.Errorf("sweeps at the seconds %v, want %v", seconds, want)
		}
	})
}
