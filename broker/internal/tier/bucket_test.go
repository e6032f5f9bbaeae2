package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestABucketThatDeniesReadsIsUnusable(t *testing.T) {
	store, cluster := memstore.New(), remote.Cluster{ID: protocol.UUID{1}}
	if err := store.Put(t.Context(), cluster.MarkerKey(), objectstore.Bytes(nil)); err != nil {
		t.Fatal(err)
	}
	s := New(Config{Store: store}, zerolog.Nop())
	for _, want := range []error{fs.ErrPermission, nil} {
		store.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op == memstore.Get {
				return want
			}
			return nil
		})
		if err := s.checkBucket(t.Context(), cluster, true); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func apply(t *testing.T, s *Service, rec record.Record) {
	t.Helper()
	delta := imagetest.Delta(t, s.image.Load(), rec)
	s.Apply(delta, delta.Apply(delta.Base().Offset()+1, 0, 0))
}

func TestABucketIsUsableOnlyOnceItsMarkerIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, id := memstore.New(), protocol.UUID{1}
		for range 2 { // the second broker finds the marker of the first
			var reported protocol.UUID
			s := New(Config{Node: 1, Store: store, FoundMarker: func(id protocol.UUID) { reported = id }}, zerolog.Nop())
			apply(t, s, &record.RegisterBroker{BrokerID: 1})
			apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: id})
			go s.watchBucket(t.Context())
			synctest.Wait()
			if err, puts := s.bucketErr(), store.Counts().Puts; !errors.Is(err, errUnrecorded) || reported != id || puts != 1 {
				t.Errorf("before the record: error %v, reported store %s, %d PUTs", err, reported, puts)
			}
			apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: id, StoreMarked: true})
			if err := s.bucketErr(); err != nil {
				t.Errorf("after the record: %v", err)
			}
		}
	})
}

func TestABucketIsUnusableAsSoonAsACheckMissesItsMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, cluster := memstore.New(), remote.Cluster{ID: protocol.UUID{1}}
		s := New(Config{Node: 1, Store: store, FoundMarker: func(protocol.UUID) {}}, zerolog.Nop())
		apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: cluster.ID, StoreMarked: true})
		go s.watchBucket(t.Context())
		for _, notice := range []func(){
			func() { _ = s.CheckStore(t.Context()) },
			func() { time.Sleep(2 * markerInterval) },
		} {
			if err := store.Put(t.Context(), cluster.MarkerKey(), objectstore.Bytes(nil)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * tick)
			if err := s.CheckStore(t.Context()); err != nil {
				t.Fatalf("with the marker: %v", err)
			}
			if err := store.Delete(t.Context(), cluster.MarkerKey()); err != nil {
				t.Fatal(err)
			}
			notice()
			if _, err := s.Bucket(); !errors.Is(err, errNoMarker) {
				t.Errorf("without the marker: %v", err)
			}
		}
	})
}

type readOnlyStore struct{ *memstore.Store }

func (readOnlyStore) CheckWrite(context.Context) error { return fs.ErrPermission }

func TestABucketThatDeniesWritesIsUnusableBeforeItsFirstUse(t *testing.T) {
	s := New(Config{Store: readOnlyStore{memstore.New()}}, zerolog.Nop())
	if err := s.checkBucket(t.Context(), remote.Cluster{}, false); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v", err)
	}
}

func TestRequestsToTheSourceAreCountedAndSlowedDown(t *testing.T) {
	source := memstore.New()
	source.SetFaults(memstore.Faults{SlowDown: 1})
	s := New(Config{Store: memstore.New(), Source: source}, zerolog.Nop())
	cluster, _ := s.Bucket()
	if _, err := cluster.Source.Get(t.Context(), "k", 0, 1); !errors.Is(err, objectstore.ErrSlowDown) {
		t.Fatalf("got %v", err)
	}
	if st := s.Status(); st.Requests[Get] != 1 || st.Errors[Get] != 1 || s.source.limit != 64 || s.store.limit != 128 {
		t.Errorf("counted %+v, and the limits are %v for the source and %v for the bucket", st, s.source.limit, s.store.limit)
	}
}

// startBucket returns a service that logs its warnings, and the error that a task has seen before the bucket's start.
func startBucket(t *testing.T, log *strings.Builder) (_ *Service, seenByTask error) {
	s := New(Config{Node: 1, Store: memstore.New(), FoundMarker: func(protocol.UUID) {}}, zerolog.New(log).Level(zerolog.WarnLevel))
	apply(t, s, &record.RegisterBroker{BrokerID: 1})
	apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: protocol.UUID{1}})
	go s.watchBucket(t.Context())
	synctest.Wait()
	seenByTask = s.bucketErr()
	apply(t, s, &record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: protocol.UUID{1}, StoreMarked: true})
	return s, seenByTask
}

func TestTaskThatRanBeforeTheBucketsStartIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s, seenByTask := startBucket(t, &log)
		s.noteResult(&partition{Partition: new(replica.Partition)}, seenByTask)
		if seenByTask == nil || s.bucketErr() != nil || log.Len() > 0 {
			t.Errorf("the task has seen %v, the bucket has the error %v, and the log %q", seenByTask, s.bucketErr(), log.String())
		}
	})
}

func TestTaskThatMeetsATruncationIsNoWarning(t *testing.T) {
	for cause, isWarning := range map[error]bool{protocol.ErrNotLeaderForPartition: false, protocol.ErrKafkaStorageError: true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			s, _ := startBucket(t, &log)
			s.noteResult(&partition{Partition: new(replica.Partition)}, fmt.Errorf("roll: %w", cause))
			if (log.Len() > 0) != isWarning {
				t.Errorf("after %v, the log is %q", cause, log.String())
			}
		})
	}
}
