// Package statelimit limits the memory that the machines of one coordinator use together.
//
// New objects are refused once three quarters are used, which leaves room for existing ones to
// grow. A change that adds no state is never refused, and a partition is always loaded in full.
// Shortly before new objects would be refused, Reclaim has the owner remove dead state.
package statelimit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/problem"
)

// minFruitlessPause is the least time after an attempt that has not made enough room.
const minFruitlessPause = time.Second

// Memory counts estimated heap bytes. It is safe for concurrent use.
type Memory struct {
	limit   int64
	used    atomic.Int64
	freed   atomic.Int64  // in total
	refused atomic.Int64  // time of the last refusal, as a wait.Stamp
	wanted  chan struct{} // size 1: room is wanted
	// largest is the result of the last census, or nil.
	largest atomic.Pointer[problem.User]
}

// New returns a limit of the given number of bytes.
func New(limit int64) *Memory { return &Memory{limit: limit, wanted: make(chan struct{}, 1)} }

// Limit returns that number.
func (m *Memory) Limit() int64 { return m.limit }

// Used returns the bytes that have been added.
func (m *Memory) Used() int64 { return m.used.Load() }

// Add records growth, which may be negative.
func (m *Memory) Add(bytes int64) {
	m.used.Add(bytes)
	if bytes < 0 {
		m.freed.Add(-bytes)
	} else if m.Crowded() {
		wait.Signal(m.wanted)
	}
}

// Admits reports whether a new or an existing object may grow by bytes.
func (m *Memory) Admits(bytes int64, isNew bool) bool {
	limit := m.limit
	if isNew {
		limit = limit / 4 * 3
	}
	return bytes <= 0 || m.Used()+bytes <= limit
}

// AdmitsModest reports whether an existing object may grow by bytes to a size, because it is not what fills the limit:
// it is small, and not of the largest family. Such objects may use an eighth more, so that their applications can restart.
func (m *Memory) AdmitsModest(name string, bytes, size int64) bool {
	if largest := m.largest.Load(); largest != nil && largest.Objects > 1 && FamilyOf(largest.Name) == FamilyOf(name) {
		return false
	}
	return size <= m.limit/64 && m.Used()+bytes <= m.limit+m.limit/8
}

// SetLargest records the family that uses the most.
func (m *Memory) SetLargest(family problem.User) { m.largest.Store(&family) }

// Refuse records that a client was refused, and asks for room for its retry.
func (m *Memory) Refuse() {
	m.refused.Store(wait.Stamp(time.Now()))
	wait.Signal(m.wanted)
}

// Crowded reports whether the limit for new objects is near.
func (m *Memory) Crowded() bool { return m.Used() > m.limit/16*11 }

// Excess returns how many bytes of dead state should go, so that the next removal is not due soon.
func (m *Memory) Excess() int64 { return max(0, m.Used()-m.limit/8*5) }

// Reclaim calls makeRoom whenever the memory has become crowded or a client was refused, until ctx
// ends. While that does not help, it spends at most a tenth of the time on it.
func (m *Memory) Reclaim(ctx context.Context, makeRoom func(context.Context)) {
	for {
		select {
		case <-m.wanted:
		case <-ctx.Done():
			return
		}
		begin, freed, crowded := time.Now(), m.freed.Load(), m.Crowded()
		makeRoom(ctx)
		pause := 10 * time.Since(begin)
		switch {
		case m.freed.Load()-freed >= m.limit/64:
		case crowded:
			wait.Sleep(ctx, max(pause, minFruitlessPause))
		default:
			wait.Sleep(ctx, pause)
		}
	}
}

// Usage returns what health reports. The limit counts as reached while a refusal is recent, and
// while less than a hundredth of the room for new objects is left.
func (m *Memory) Usage() problem.Usage {
	recent := time.Since(wait.FromStamp(m.refused.Load())) < problem.ReachedFor
	usage := problem.Usage{Used: m.Used(), Limit: m.limit, Reached: recent || !m.Admits(max(m.limit/400*3, 1), true)}
	if largest := m.largest.Load(); largest != nil && usage.Reached {
		usage.Largest = *largest
	}
	return usage
}

// MarshalZerologObject adds the fields of a refusal's log line.
func (m *Memory) MarshalZerologObject(e *zerolog.Event) {
	e.Int64("used_bytes", m.Used()).Int64("limit_bytes", m.limit)
}
