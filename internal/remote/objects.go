package remote

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Download returns a range of an object that holds no batches. One beyond MetadataLimit counts as damaged.
func Download(ctx context.Context, store objectstore.Store, key string, position, length int64) ([]byte, error) {
	body, err := store.Get(ctx, key, position, length)
	if err != nil {
		return nil, WithKey(key, err)
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, MetadataLimit()+1))
	if tooLarge := CheckSize(int64(len(data))); tooLarge != nil {
		return nil, fmt.Errorf("%s: %w: %w", key, ErrDamaged, tooLarge)
	}
	return data, WithKey(key, err)
}

// WithKey adds a key to an error that does not name it yet.
func WithKey(key string, err error) error {
	if err == nil || strings.Contains(err.Error(), path.Base(key)) {
		return err
	}
	return fmt.Errorf("%s: %w", key, err)
}

// Fill differs from io.ReadFull in that it returns io.EOF whenever the object is too short, so that
// a broken connection does not look like damage.
func Fill(body io.Reader, data []byte) error {
	for len(data) > 0 {
		n, err := body.Read(data)
		if data = data[n:]; err != nil && len(data) > 0 {
			return err
		}
	}
	return nil
}

// parallelDeletions limits the concurrent requests of one DeleteAll. It is fixed, because a larger machine
// makes more such calls at a time instead.
const parallelDeletions = 8

// DeleteAll deletes objects, and stops at the first error.
func DeleteAll(ctx context.Context, store objectstore.Store, keys []string) error {
	deletions, ctx := errgroup.WithContext(ctx)
	deletions.SetLimit(parallelDeletions)
	for _, key := range keys {
		deletions.Go(func() error { return store.Delete(ctx, key) })
	}
	return deletions.Wait()
}
