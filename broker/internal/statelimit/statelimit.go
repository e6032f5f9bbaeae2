// Package statelimit limits the memory that the machines of one coordinator use together.
//
// New objects are refused once three quarters are used, which leaves room for existing ones to
// grow. A change that adds no state is never refused, and a partition is always loaded in full.
package statelimit

import (
	"sync/atomic"

	"github.com/rs/zerolog"
)

// Memory counts estimated heap bytes. It is safe for concurrent use.
type Memory struct {
	limit int64
	used  atomic.Int64
}

// New returns a limit of the given number of bytes.
func New(limit int64) *Memory { return &Memory{limit: limit} }

// Limit returns that number.
func (m *Memory) Limit() int64 { return m.limit }

// Used returns the bytes that have been added.
func (m *Memory) Used() int64 { return m.used.Load() }

// Add records growth, which may be negative.
func (m *Memory) Add(bytes int64) { m.used.Add(bytes) }

// Admits reports whether a new or an existing object may grow by bytes.
func (m *Memory) Admits(bytes int64, isNew bool) bool {
	limit := m.limit
	if isNew {
		limit = limit / 4 * 3
	}
	return bytes <= 0 || m.Used()+bytes <= limit
}

// MarshalZerologObject adds the fields of a refusal's log line.
func (m *Memory) MarshalZerologObject(e *zerolog.Event) {
	e.Int64("used_bytes", m.Used()).Int64("limit_bytes", m.limit)
}
