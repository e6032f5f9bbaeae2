package memstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// ErrInjected is wrapped by the error of every fault.
var ErrInjected = errors.New("injected fault")

// Faults says how requests fail. Each number is a probability per request, from 0 to 1.
type Faults struct {
	Down    bool          // Every request fails without effect.
	Latency time.Duration // Every request waits this long.
	Delay   time.Duration // The request and its response each wait for a random time below this.

	LoseRequest  float64 // The request fails without effect.
	LoseResponse float64 // The request fails after its effect.
	Hang         float64 // The request fails without effect after objectstore.StallTimeout.
	SlowDown     float64 // The request fails without effect, with objectstore.ErrSlowDown.
	LandLate     float64 // A Put or Delete fails, and takes effect later.
	Repeat       float64 // A Put or Delete takes effect now and again later.

	MaxLate time.Duration // Late effects happen within this time. The default is 5 s.
}

// Op is the type of a request.
type Op string

// The types of requests.
const (
	Put    Op = "PUT"
	Get    Op = "GET"
	List   Op = "LIST"
	Delete Op = "DELETE"
)

// Request describes a request to a hook. The key of a List is its prefix.
type Request struct {
	Client string
	Op     Op
	Key    string
}

// Hook runs before a request. It may block and use the store. An error fails the request without effect.
type Hook func(context.Context, Request) error

// Seed restarts the random sequences of all clients.
func (s *Store) Seed(seed uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seed = seed
	for _, c := range s.clients {
		c.random = nil
	}
}

// SetFaults replaces the view's faults. Those of a client add to those of the whole store.
func (s *Store) SetFaults(f Faults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
}

// SetHook replaces the view's hook, or removes it if h is nil.
func (s *Store) SetHook(h Hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = h
}

// Hold makes new requests wait before their effect, until Release or the end of their context.
func (s *Store) Hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = make(chan struct{})
	}
}

// Release ends a Hold.
func (s *Store) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held != nil {
		close(s.held)
		s.held = nil
	}
}

// outcome is what the faults do to one request.
type outcome struct {
	before, after time.Duration
	dropped       bool          // It has no immediate effect.
	late          time.Duration // If positive, it takes effect after this time.
	err           error
}

type lateEffect struct {
	at    time.Time
	apply func(time.Time)
}

// do makes a request. The effect runs under the mutex.
func (s *Store) do(ctx context.Context, op Op, key string, effect func(time.Time)) error {
	if err := s.admit(ctx, Request{s.name, op, key}); err != nil {
		return err
	}
	o := s.draw(op == Put || op == Delete)
	if err := sleep(ctx, o.before); err != nil {
		return err
	}
	s.mu.Lock()
	now := time.Now()
	for len(s.late) > 0 && !s.late[0].at.After(now) {
		s.late[0].apply(s.late[0].at)
		s.late = slices.Delete(s.late, 0, 1)
	}
	if !o.dropped {
		effect(now)
	}
	if o.late > 0 {
		s.late = append(s.late, lateEffect{now.Add(o.late), effect})
		slices.SortStableFunc(s.late, func(a, b lateEffect) int { return a.at.Compare(b.at) })
	}
	s.mu.Unlock()
	if err := sleep(ctx, o.after); err != nil || o.err == nil {
		return err
	}
	return fmt.Errorf("%s %s: %w: %w", op, key, ErrInjected, o.err)
}

// admit runs the hooks and waits for the holds. A hook can hold its own request.
func (s *Store) admit(ctx context.Context, r Request) error {
	for _, scope := range slices.Backward(s.scopes) {
		s.mu.Lock()
		hook := scope.hook
		s.mu.Unlock()
		if hook != nil {
			if err := hook(ctx, r); err != nil {
				return err
			}
		}
		s.mu.Lock()
		held := scope.held
		s.mu.Unlock()
		if held != nil {
			select {
			case <-held:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

func (s *Store) draw(writes bool) (o outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.random == nil {
		s.random = rand.New(rand.NewPCG(s.seed, uint64(objectstore.CRC32C(0, []byte(s.name)))))
	}
	happens := func(p float64) bool { return s.random.Float64() < p }
	below := func(d time.Duration) time.Duration { return time.Duration(s.random.Int64N(max(int64(d), 1))) }
	for _, scope := range s.scopes {
		f := scope.faults
		o.before += f.Latency + below(f.Delay)
		o.after += below(f.Delay)
		late := 1 + below(cmp.Or(f.MaxLate, 5*time.Second))
		switch {
		case f.Down:
			return outcome{before: o.before, dropped: true, err: errors.New("the store is down")}
		case happens(f.Hang):
			return outcome{before: objectstore.StallTimeout, dropped: true, err: errors.New("the request made no progress")}
		case happens(f.SlowDown):
			return outcome{before: o.before, dropped: true, err: objectstore.ErrSlowDown}
		case happens(f.LoseRequest):
			return outcome{before: o.before, dropped: true, err: errors.New("the request was lost")}
		case writes && happens(f.LandLate):
			o.dropped, o.late, o.err = true, late, errors.New("the request is still in flight")
		case happens(f.LoseResponse):
			o.err = errors.New("the response was lost")
		case writes && happens(f.Repeat):
			o.late = late
		}
	}
	return o
}

func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		wait.Sleep(ctx, d)
	}
	return ctx.Err()
}
