package metadata

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klamm/klamm/protocol"
)

// maxAssignments limits the shared assignments to about 8 MiB. It is more than the orders in which
// three of 40 brokers can be assigned.
const maxAssignments = 1 << 16

// assignments lets partitions with equal replicas and directories share the two lists, which are
// a fifth of their memory. All images that descend from one Empty image use the same instance.
type assignments struct {
	mu     sync.Mutex
	byHash map[uint64]assignment
}

type assignment struct {
	replicas    []protocol.NodeID
	directories []protocol.UUID
}

// shared returns an assignment that is equal to a. Its lists have no spare capacity, so an append
// to them cannot reach another partition.
func (s *assignments) shared(a assignment) assignment {
	hash := a.hash()
	s.mu.Lock()
	defer s.mu.Unlock()
	known, ok := s.byHash[hash]
	if ok && slices.Equal(known.replicas, a.replicas) && slices.Equal(known.directories, a.directories) {
		return known
	}
	if s.byHash == nil || len(s.byHash) >= maxAssignments {
		s.byHash = make(map[uint64]assignment)
	}
	a = assignment{slices.Clip(slices.Clone(a.replicas)), slices.Clip(slices.Clone(a.directories))}
	s.byHash[hash] = a
	return a
}

// hash may collide, which only prevents sharing.
func (a assignment) hash() (hash uint64) {
	const prime = 1099511628211 // of FNV
	for _, id := range a.replicas {
		hash = (hash + uint64(id) + 1) * prime
	}
	for _, dir := range a.directories {
		hash = (hash + binary.BigEndian.Uint64(dir[8:])) * prime
	}
	return hash
}
