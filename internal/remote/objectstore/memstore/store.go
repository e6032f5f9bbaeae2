// Package memstore is an object store in memory, with faults for tests and the simulation.
//
// It works under testing/synctest and starts no goroutine: a late effect is applied when the bucket
// is next used after its time. Each client draws its faults from its own seeded sequence.
package memstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/btree"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Store is one client's view of a bucket. The faults, hold, hook and counts of the view that New
// returns cover all clients.
type Store struct {
	*bucket
	name   string
	scopes []*Store // the views whose settings apply to a request, this one first

	// The bucket's mutex guards these.
	random *rand.Rand
	faults Faults
	held   chan struct{}
	hook   Hook
	counts Counts
}

type bucket struct {
	mu        sync.Mutex
	seed      uint64
	clients   map[string]*Store
	objects   btree.Map[string, object]
	late      []lateEffect                 // sorted by time
	contents  map[string][sha256.Size]byte // of every key that a Put has named
	conflicts map[string]bool
}

type object struct {
	data     []byte
	modified time.Time
	archived bool
}

// Counts are the requests that were made, including failed ones, and the bytes of successful ones.
type Counts struct {
	Puts, Gets, Lists, Deletes int
	Uploaded, Downloaded       int64
}

// New returns an empty store without faults.
func New() *Store {
	s := &Store{bucket: &bucket{contents: map[string][sha256.Size]byte{}, conflicts: map[string]bool{}}}
	s.scopes, s.clients = []*Store{s}, map[string]*Store{"": s}
	return s
}

// Client returns the view with this name, and creates it at the first call.
func (s *Store) Client(name string) *Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clients[name] == nil {
		c := &Store{bucket: s.bucket, name: name}
		c.scopes = []*Store{c, s.clients[""]}
		s.clients[name] = c
	}
	return s.clients[name]
}

// Direct returns a new view to which no other view's settings or counts apply, for checking invariants.
func (s *Store) Direct() *Store {
	c := &Store{bucket: s.bucket}
	c.scopes = []*Store{c}
	return c
}

// Counts returns the totals so far.
func (s *Store) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

func (s *Store) count(add func(*Counts)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, scope := range s.scopes {
		add(&scope.counts)
	}
}

// Conflicts returns the sorted keys that were sent with two contents, even if one Put failed or the
// key was deleted in between.
func (s *Store) Conflicts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.conflicts))
}

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, key string, body objectstore.Body) error {
	if err := objectstore.CheckKey(key); err != nil {
		return err
	}
	s.count(func(c *Counts) { c.Puts++ })
	data := bytes.NewBuffer(make([]byte, 0, body.Size))
	if err := body.CopyTo(data); err != nil {
		return fmt.Errorf("%s %s: %w", Put, key, err)
	}
	sum := sha256.Sum256(data.Bytes())
	s.mu.Lock()
	if previous, ok := s.contents[key]; ok && previous != sum {
		s.conflicts[key] = true
	}
	s.contents[key] = sum
	s.mu.Unlock()
	err := s.do(ctx, Put, key, func(now time.Time) { s.objects.Set(key, object{data: data.Bytes(), modified: now}) })
	if err == nil {
		s.count(func(c *Counts) { c.Uploaded += body.Size })
	}
	return err
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if err := objectstore.CheckRange(key, position, length); err != nil {
		return nil, err
	}
	s.count(func(c *Counts) { c.Gets++ })
	var o object
	var found bool
	if err := s.do(ctx, Get, key, func(time.Time) { o, found = s.objects.Get(key) }); err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("%s %s: %w", Get, key, objectstore.ErrNotFound)
	}
	if o.archived {
		return nil, fmt.Errorf("%s %s: %w", Get, key, objectstore.ErrArchived)
	}
	data := o.data[min(position, int64(len(o.data))):]
	if length != objectstore.ToEnd {
		data = data[:min(length, int64(len(data)))]
	}
	s.count(func(c *Counts) { c.Downloaded += int64(len(data)) })
	return io.NopCloser(bytes.NewReader(data)), nil
}

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	s.count(func(c *Counts) { c.Lists++ })
	var found []objectstore.Object
	visit := func(key string, o object) bool {
		rest, ok := strings.CutPrefix(key, q.Prefix)
		if !ok {
			return false
		}
		next := objectstore.Object{Key: key, Size: int64(len(o.data)), Modified: o.modified, Archived: o.archived}
		if folder, _, ok := strings.Cut(rest, "/"); ok && q.Folders {
			next = objectstore.Object{Key: q.Prefix + folder + "/"}
		}
		if len(found) == 0 || found[len(found)-1].Key != next.Key {
			found = append(found, next)
		}
		return len(found) != q.Limit
	}
	if err := s.do(ctx, List, q.Prefix, func(time.Time) { s.objects.Ascend(q.Prefix, visit) }); err != nil {
		return nil, err
	}
	return found, nil
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, key string) error {
	if err := objectstore.CheckKey(key); err != nil {
		return err
	}
	s.count(func(c *Counts) { c.Deletes++ })
	return s.do(ctx, Delete, key, func(time.Time) { s.objects.Delete(key) })
}
