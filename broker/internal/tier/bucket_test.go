package tier

import (
	"context"
	"errors"
	"io/fs"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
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
