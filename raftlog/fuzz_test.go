package raftlog

import (
	"slices"
	"testing"
)

// FuzzBolt opens a store with corrupted bytes. The store is refused or read, and never ends the
// process.
func FuzzBolt(f *testing.F) {
	image := boltImage(f)
	f.Add(uint32(4096*4+10), []byte{0xff, 0xff})
	f.Add(uint32(16), []byte{0, 0, 0, 0})
	f.Add(uint32(4096*2), []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16})
	f.Fuzz(func(t *testing.T, at uint32, change []byte) {
		damaged := slices.Clone(image)
		copy(damaged[int(at)%len(damaged):], change)
		_ = openImage(t, damaged)
	})
}
