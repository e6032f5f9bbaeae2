// Package storetest checks an implementation against the contract of objectstore.Store.
package storetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Run runs each check on a new, empty store.
func Run(t *testing.T, open func(*testing.T) objectstore.Store) {
	for name, check := range map[string]func(*testing.T, objectstore.Store){
		"ranges": ranges, "listings": listings, "deletes": deletes, "refusals": refusals, "concurrency": concurrency,
	} {
		t.Run(name, func(t *testing.T) { check(t, open(t)) })
	}
}

// Put stores an object, or fails the test.
func Put(t *testing.T, s objectstore.Store, key, content string) {
	t.Helper()
	WantError(t, s.Put(t.Context(), key, objectstore.Bytes([]byte(content))), nil)
}

// Read returns a range of an object.
func Read(ctx context.Context, s objectstore.Store, key string, position, length int64) (string, error) {
	body, err := s.Get(ctx, key, position, length)
	if err != nil {
		return "", err
	}
	data, err := io.ReadAll(body)
	return string(data), errors.Join(err, body.Close())
}

// WantError fails the test unless err is want, which may be nil.
func WantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

// WantKeys compares a listing with keys that are separated by commas.
func WantKeys(t *testing.T, s objectstore.Store, q objectstore.Query, want string) {
	t.Helper()
	objects, err := s.List(t.Context(), q)
	var keys []string
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	if got := strings.Join(keys, ","); err != nil || got != want {
		t.Errorf("%+v lists %q, %v; want %q", q, got, err, want)
	}
}

// TryAll returns the errors of all four operations on a key.
func TryAll(ctx context.Context, s objectstore.Store, key string) map[string]error {
	var get, list, put, remove error
	var wg sync.WaitGroup
	wg.Go(func() { _, get = Read(ctx, s, key, 0, objectstore.ToEnd) })
	wg.Go(func() { _, list = s.List(ctx, objectstore.Query{Prefix: key}) })
	wg.Go(func() { put = s.Put(ctx, key, objectstore.Bytes([]byte("content"))) })
	wg.Go(func() { remove = s.Delete(ctx, key) })
	wg.Wait()
	return map[string]error{"Get": get, "List": list, "Put": put, "Delete": remove}
}

// WantUnusable checks that every operation fails with a text, and not with ErrNotFound.
func WantUnusable(t *testing.T, s objectstore.Store, text string) {
	t.Helper()
	for op, err := range TryAll(t.Context(), s, "a/b") {
		if err == nil || errors.Is(err, objectstore.ErrNotFound) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s returns %v, want an error with %q", op, err, text)
		}
	}
}

func ranges(t *testing.T, s objectstore.Store) {
	for _, content := range []string{"", "x", strings.Repeat("0123456789", 60_000)} {
		const key = "a/ü +%2F&?#.log"
		Put(t, s, key, content)
		size := int64(len(content))
		if o, err := s.List(t.Context(), objectstore.Query{}); len(o) != 1 || o[0].Key != key || o[0].Size != size || o[0].Modified.IsZero() {
			t.Errorf("an object of %d bytes is listed as %v, %v", size, o, err)
		}
		for _, position := range []int64{0, 3, max(size-1, 0), size, size + 1} {
			for _, length := range []int64{objectstore.ToEnd, 0, 1, 4, size + 1} {
				want := content[min(position, size):]
				if length >= 0 {
					want = want[:min(int(length), len(want))]
				}
				if got, err := Read(t.Context(), s, key, position, length); err != nil || got != want {
					t.Errorf("%d bytes at %d of %d: got %d bytes %.10q, %v", length, position, size, len(got), got, err)
				}
			}
		}
	}
}

func listings(t *testing.T, s objectstore.Store) {
	const all = "B,a-/x,a.log,a/1/x,a/1/y,a/10/x,a/2,a0"
	WantKeys(t, s, objectstore.Query{}, "")
	for key := range strings.SplitSeq(all, ",") {
		Put(t, s, key, key)
	}
	for q, want := range map[objectstore.Query]string{
		{}:                                     all,
		{Limit: 4}:                             "B,a-/x,a.log,a/1/x",
		{Prefix: "a/1"}:                        "a/1/x,a/1/y,a/10/x",
		{Prefix: "a/1/", Limit: 1}:             "a/1/x",
		{Prefix: "a/2"}:                        "a/2",
		{Prefix: "a/2/"}:                       "",
		{Prefix: "c/d"}:                        "",
		{Folders: true}:                        "B,a-/,a.log,a/,a0",
		{Prefix: "a/", Folders: true}:          "a/1/,a/10/,a/2",
		{Prefix: "a", Folders: true, Limit: 3}: "a-/,a.log,a/",
	} {
		WantKeys(t, s, q, want)
	}
}

func deletes(t *testing.T, s objectstore.Store) {
	Put(t, s, "a/b/c", "1")
	Put(t, s, "d/e", "2")
	WantError(t, s.Delete(t.Context(), "a/b/c"), nil)
	for _, key := range []string{"a/b/c", "never", "d", "d/e/f"} {
		for _, length := range []int64{objectstore.ToEnd, 0} {
			_, err := Read(t.Context(), s, key, 0, length)
			WantError(t, err, objectstore.ErrNotFound)
		}
		WantError(t, s.Delete(t.Context(), key), nil)
	}
	WantKeys(t, s, objectstore.Query{Folders: true}, "d/")
}

func refusals(t *testing.T, s objectstore.Store) {
	Put(t, s, "kept", "old")
	damaged, short := objectstore.Bytes([]byte("new")), objectstore.Bytes([]byte("new"))
	damaged.CRC32C++
	short.Size++
	for _, key := range []string{"kept", "a/new"} {
		WantError(t, s.Put(t.Context(), key, damaged), objectstore.ErrChecksum)
	}
	if s.Put(t.Context(), "short", short) == nil {
		t.Error("Put accepts a short body")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range TryAll(ctx, s, "kept") {
		WantError(t, err, context.Canceled)
	}
	for _, key := range []string{"../a", "/a", "a//b", "a/.b", "a\n"} {
		for op, err := range TryAll(t.Context(), s, key) {
			if err == nil {
				t.Errorf("%s accepts %q", op, key)
			}
		}
	}
	WantKeys(t, s, objectstore.Query{Folders: true}, "kept")
	if got, err := Read(t.Context(), s, "kept", 0, objectstore.ToEnd); got != "old" {
		t.Errorf("after failed requests, the object is %q, %v", got, err)
	}
}

func concurrency(t *testing.T, s objectstore.Store) {
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for j := range 5 {
				key := fmt.Sprintf("a/b/%d-%d", i, j)
				Put(t, s, key, key)
				WantKeys(t, s, objectstore.Query{Prefix: fmt.Sprintf("a/b/%d-", i)}, key)
				WantError(t, s.Delete(t.Context(), key), nil)
			}
		})
	}
	wg.Wait()
	WantKeys(t, s, objectstore.Query{}, "")
}
