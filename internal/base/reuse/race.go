//go:build race

package reuse

import (
	"reflect"
	"sync"
)

// Overwrite fills a released buffer with Filler.
func Overwrite(b []byte) {
	if len(b) == 0 {
		return
	}
	// The race detector checks a copy much faster than single bytes.
	b[0] = Filler
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

// Pool is a sync.Pool of pointers to byte slices or to byte arrays, which it overwrites.
type Pool struct {
	New  func() any
	pool sync.Pool
}

// Get returns a buffer, or nil if there is none and New is nil.
func (p *Pool) Get() any {
	if buffer := p.pool.Get(); buffer != nil || p.New == nil {
		return buffer
	}
	return p.New()
}

// Put overwrites a buffer up to its length, and keeps it for Get.
func (p *Pool) Put(buffer any) {
	Overwrite(reflect.ValueOf(buffer).Elem().Bytes())
	p.pool.Put(buffer)
}
