//go:build race

package reuse

import (
	"bytes"
	"reflect"
	"slices"
	"sync"
)

var filled = bytes.Repeat([]byte{Filler}, 4<<10)

// Overwrite fills a released buffer with Filler.
func Overwrite(b []byte) {
	for chunk := range slices.Chunk(b, len(filled)) {
		// Most of a large buffer is unused, and under the race detector a write costs far more than this check.
		if !bytes.Equal(chunk, filled[:len(chunk)]) {
			copy(chunk, filled)
		}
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
