package tier

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Operation is a kind of request, in the order of priority.
type Operation int

// The operations.
const (
	Get Operation = iota
	List
	Put
	Delete
	Operations // their number
)

func (o Operation) String() string { return [...]string{"get", "list", "put", "delete"}[o] }

const (
	// sparePuts is how many PUTs can run beside all uploads, so that manifests do not wait for segments.
	sparePuts = 12
	// recoveryRounds is how many rounds of successes raise the limit from 0 to its maximum.
	recoveryRounds = 128
	// slowDownPause, with jitter, is the pause of GETs after the store has asked for fewer requests.
	// Each later operation pauses twice as long.
	slowDownPause = 100 * time.Millisecond
)

// limitedStore counts requests. It halves their concurrency when the store is overloaded, and
// raises it by one step for each round of successes.
type limitedStore struct {
	store  objectstore.Store
	failed chan<- struct{}
	// refusal returns why nothing may be written or deleted, or nil.
	refusal func() error

	requests, errors, bytes [Operations]atomic.Int64

	mu sync.Mutex
	// limit is the current number of concurrent GETs, up to maxLimit. Each later operation gets half as many.
	limit, maxLimit float64
	running         [Operations]int
	slowed          time.Time
	ended           wait.Broadcast // wakes the requests that wait for their turn
}

func newLimitedStore(store objectstore.Store, maxGets int, failed chan<- struct{}) *limitedStore {
	return &limitedStore{
		store: store, failed: failed, refusal: func() error { return nil },
		limit: float64(maxGets), maxLimit: float64(maxGets),
	}
}

// resize changes the maximum. A limit that an overload has lowered keeps its proportion.
func (s *limitedStore) resize(maxGets int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit, s.maxLimit = max(s.limit/s.maxLimit*float64(maxGets), 1), float64(maxGets)
	s.ended.Notify()
}

func (s *limitedStore) begin(ctx context.Context, op Operation) error {
	for ctx.Err() == nil {
		s.mu.Lock()
		pause := time.Until(s.slowed.Add(slowDownPause << op))
		admitted := pause <= 0 && s.running[op] < max(int(s.limit)>>op, 1)
		if admitted {
			s.running[op]++
		}
		ended := s.ended.Changed()
		s.mu.Unlock()
		switch {
		case admitted:
			return nil
		case pause > 0:
			wait.Sleep(ctx, pause+rand.N(pause))
		default:
			wait.Receive(ctx, ended)
		}
	}
	return ctx.Err()
}

func (s *limitedStore) end(ctx context.Context, op Operation, err error) {
	s.count(ctx, op, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.limit = min(s.limit+s.maxLimit/recoveryRounds/s.limit, s.maxLimit)
	case errors.Is(err, objectstore.ErrSlowDown) && time.Since(s.slowed) > slowDownPause:
		s.limit, s.slowed = max(s.limit/2, 1), time.Now()
	}
	s.running[op]--
	s.ended.Notify()
}

func (s *limitedStore) count(ctx context.Context, op Operation, err error) {
	s.requests[op].Add(1)
	if err != nil && ctx.Err() == nil {
		s.errors[op].Add(1)
		wait.Signal(s.failed)
	}
}

func (s *limitedStore) do(ctx context.Context, op Operation, request func() error) error {
	if err := s.refusal(); err != nil && op >= Put {
		return err
	}
	err := s.begin(ctx, op)
	if err == nil {
		err = request()
		s.end(ctx, op, err)
	}
	return err
}

// probe is a List that does not wait behind other requests.
func (s *limitedStore) probe(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	objects, err := s.store.List(ctx, q)
	s.count(ctx, List, err)
	return objects, err
}

func (s *limitedStore) Put(ctx context.Context, key string, body objectstore.Body) error {
	err := s.do(ctx, Put, func() error { return s.store.Put(ctx, key, body) })
	if err == nil {
		s.bytes[Put].Add(body.Size)
	}
	return err
}

func (s *limitedStore) List(ctx context.Context, q objectstore.Query) (objects []objectstore.Object, err error) {
	err = s.do(ctx, List, func() (err error) {
		objects, err = s.store.List(ctx, q)
		return err
	})
	return objects, err
}

func (s *limitedStore) Delete(ctx context.Context, key string) error {
	return s.do(ctx, Delete, func() error { return s.store.Delete(ctx, key) })
}

func (s *limitedStore) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if err := s.begin(ctx, Get); err != nil {
		return nil, err
	}
	body, err := s.store.Get(ctx, key, position, length)
	if err != nil {
		s.end(ctx, Get, err)
		return nil, err
	}
	return &countedBody{ReadCloser: body, bytes: &s.bytes[Get], end: func(err error) { s.end(ctx, Get, err) }}, nil
}

// countedBody keeps a GET running until it is closed.
type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
	err   error
	end   func(error)
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	if err != io.EOF {
		b.err = err
	}
	return n, err
}

func (b *countedBody) Close() error {
	defer b.end(b.err)
	return b.ReadCloser.Close()
}
