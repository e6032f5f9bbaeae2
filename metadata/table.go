package metadata

import "github.com/tidwall/btree"

// table is one sorted table of an image. The zero value is not usable; newTable returns an empty
// one.
//
// The library's Copy writes a mark to the tree that it copies, which would modify a published
// image. So edit copies the handle first, and that copy takes the mark. The published handle is
// never written to, so its nodes do not change.
type table[T any] struct {
	tree btree.BTreeG[T]
}

// degree is half the capacity of a node. A change copies one node per level, and with the library's
// default of 32 it copies a fifth more.
const degree = 16

func newTable[T any](less func(a, b T) bool) table[T] {
	return table[T]{tree: *btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})}
}

// edit returns a tree that shares everything with the table until it is written.
func (t *table[T]) edit() *btree.BTreeG[T] {
	handle := t.tree
	return handle.Copy()
}

// freeze returns the tree's current content as a table. The tree may be modified afterwards.
func freeze[T any](tree *btree.BTreeG[T]) table[T] {
	return table[T]{tree: *tree.Copy()}
}

func (t *table[T]) get(key T) (T, bool) { return t.tree.Get(key) }
