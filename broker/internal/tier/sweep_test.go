package tier

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata"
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

func TestADeletionIsMarkedAtOnceWithoutListingAllMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, cluster := memstore.New(), remote.Cluster{ID: protocol.UUID{1}}
		cluster.Store = store.Direct()
		must(t, store.Put(t.Context(), cluster.MarkerKey(), objectstore.Bytes(nil)))
		var listings atomic.Int32
		store.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op == memstore.List && strings.HasSuffix(r.Key, "/deleted/") {
				listings.Add(1)
			}
			return nil
		})
		tiered := func(*metadata.Image, string) (cfg replica.TopicConfig) {
			cfg.Log.Tiered = true
			return cfg
		}
		s := New(Config{Store: store, Interval: time.Second, DeleteDelay: time.Hour, TopicConfig: tiered, FS: vfs.OS(), Dir: t.TempDir()}, zerolog.Nop())
		apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: cluster.ID, StoreMarked: true})
		<-s.sweep.wake
		s.bucket.checked = cluster.ID
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go s.runSweeps(ctx)
		for i := range 20 {
			id := protocol.UUID{2, byte(i)}
			apply(t, s, &record.Topic{Name: "t", TopicID: id})
			synctest.Wait()
			apply(t, s, &record.RemoveTopic{TopicID: id})
			synctest.Wait()
			marks, err := cluster.DeletedTopics(ctx)
			if must(t, err); len(marks) != i+1 {
				t.Fatalf("there are %d marks after %d deletions", len(marks), i+1)
			}
		}
		if got := listings.Load(); got != 1 {
			t.Errorf("the marks were listed %d times, want only the first sweep", got)
		}
	})
}

// A sweep that still finds a marked topic in the image takes its deletion for undone, and waits for an hour.
func TestADeletionWakesTheSweepOnlyOnceTheImageLacksTheTopic(t *testing.T) {
	var s *Service
	s = New(Config{Store: memstore.New(), TopicConfig: func(*metadata.Image, string) (cfg replica.TopicConfig) {
		if len(s.sweep.wake) > 0 {
			t.Error("the sweep is woken before the image has changed")
		}
		cfg.Log.Tiered = true
		return cfg
	}}, zerolog.Nop())
	apply(t, s, &record.Topic{Name: "a", TopicID: protocol.UUID{1}})
	apply(t, s, &record.Topic{Name: "b", TopicID: protocol.UUID{2}})
	<-s.sweep.wake

	delta := imagetest.Delta(t, s.image.Load(), &record.RemoveTopic{TopicID: protocol.UUID{1}}, &record.RemoveTopic{TopicID: protocol.UUID{2}})
	s.Apply(delta, delta.Apply(9, 0, 0))
	if len(s.sweep.wake) == 0 || len(s.sweep.pendingTopics()) != 2 {
		t.Errorf("the sweep is woken: %t, for the topics %v; want it woken for both", len(s.sweep.wake) > 0, s.sweep.pendingTopics())
	}
}
