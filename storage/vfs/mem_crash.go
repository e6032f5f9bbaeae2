package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// Crash returns the file system that a machine finds after a power cut. With
// a nil rng it holds what was synced and nothing else. With an rng some of
// the rest is there too, as a kernel that wrote back in its own time and
// order leaves it: of each directory's unsynced changes a random first part,
// of each file's unsynced writes any subset, each of them possibly torn.
func (m *Mem) Crash(rng *rand.Rand) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Mem{root: m.root.crash(rng), locked: map[string]bool{}, now: m.now}
}

// Kill returns the file system that the next process finds after kill -9:
// everything written is there, and locks are gone. What was not synced is still at the mercy of a power cut.
func (m *Mem) Kill() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := &Mem{locked: map[string]bool{}, now: m.now}
	next.root = m.root.clone(next)
	return next
}

func (n *node) crash(rng *rand.Rand) *node {
	out := &node{isDir: n.isDir, modified: n.modified}
	if n.isDir {
		names := maps.Clone(n.durable)
		if rng != nil && len(n.dirOps) > 0 {
			for _, op := range n.dirOps[:rng.IntN(len(n.dirOps)+1)] {
				delete(names, op.remove)
				if op.add != "" {
					names[op.add] = op.node
				}
			}
		}
		out.entries = make(map[string]*node, len(names))
		for _, name := range slices.Sorted(maps.Keys(names)) { // the same rng, the same rest
			out.entries[name] = names[name].crash(rng)
		}
		out.durable = maps.Clone(out.entries)
		return out
	}
	out.synced = append([]byte(nil), n.synced...)
	if rng != nil {
		for _, w := range n.unsynced {
			if rng.IntN(2) == 0 {
				continue
			}
			if len(w.data) > 0 && rng.IntN(4) == 0 {
				w.data = w.data[:rng.IntN(len(w.data))+1]
			}
			out.synced = w.applyTo(out.synced)
		}
	}
	out.data = append([]byte(nil), out.synced...)
	return out
}

// clone copies a node with all that it refers to. A node with several names gets one copy in the new file system.
func (n *node) clone(into *Mem) *node {
	if n == nil {
		return nil
	}
	if n.clonedInto == into {
		return n.cloned
	}
	out := new(*n)
	out.clonedInto, out.cloned = nil, nil
	n.clonedInto, n.cloned = into, out
	out.data, out.synced, out.unsynced = slices.Clone(n.data), slices.Clone(n.synced), slices.Clone(n.unsynced)
	out.entries, out.durable, out.dirOps = maps.Clone(n.entries), maps.Clone(n.durable), slices.Clone(n.dirOps)
	for _, names := range []map[string]*node{out.entries, out.durable} {
		for name, child := range names {
			names[name] = child.clone(into)
		}
	}
	for i, op := range out.dirOps {
		out.dirOps[i].node = op.node.clone(into)
	}
	return out
}
