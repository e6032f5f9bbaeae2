package raftlog

import (
	"slices"
	"sort"
	"sync"
)

// maxOffsets bounds an offsetIndex at 1 MiB. That covers hours of an idle cluster.
const maxOffsets = 1 << 16

// offsetIndex maps recently applied entries to the offsets of their first records.
type offsetIndex struct {
	mu      sync.Mutex
	floor   uint64        // entries up to this index are not listed
	entries []entryOffset // sorted by index
}

type entryOffset struct {
	index  uint64
	offset int64
}

// add records the results of StateMachine.Apply.
func (x *offsetIndex) add(entries []Entry, offsets []int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, e := range entries {
		if offsets[i] != Skipped {
			x.entries = append(x.entries, entryOffset{e.Index, offsets[i]})
		}
	}
	if len(x.entries) > maxOffsets {
		x.floor = x.entries[maxOffsets/2-1].index
		x.entries = slices.Delete(x.entries, 0, maxOffsets/2)
	}
}

// reset starts over after a snapshot that ends at index.
func (x *offsetIndex) reset(index uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.floor, x.entries = index, nil
}

// after returns Peer.Behind and Peer.LEO for a log that ends at index, which is 0 if the
// peer has acknowledged nothing.
func (x *offsetIndex) after(index uint64) (behind bool, leo int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if index == 0 || index < x.floor {
		return true, -1
	}
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].index > index })
	if i == len(x.entries) {
		return false, 0
	}
	return true, x.entries[i].offset
}
