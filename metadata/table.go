package metadata

import "github.com/tidwall/btree"

// tree is a *btree.BTreeG[T]. The interface hides that type from other packages. The compiler
// generates all methods of each generic type that a package can reach, even through an unexported
// field or an inlined function, and for these trees that took five seconds per package.
type tree[T any] interface {
	Get(key T) (T, bool)
	Set(item T) (T, bool)
	Delete(key T) (T, bool)
	Len() int
	Scan(yield func(T) bool)
	Ascend(from T, yield func(T) bool)
}

// table is one sorted table of an image. The zero value is empty and cannot be edited.
type table[T any] struct {
	tree tree[T]
}

// degree is half the capacity of a node. A change copies one node per level, and with the library's
// default of 32 it copies a fifth more.
const degree = 16

func newTable[T any](less func(a, b T) bool) table[T] {
	return table[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})}
}

// edit returns a tree that shares everything with the table until it is written.
//
// The library's Copy writes a mark to the tree that it copies, which would modify a published
// image. So edit copies the handle first, and that copy takes the mark. The published handle is
// never written to, so its nodes do not change.
func edit[T any](t table[T]) tree[T] {
	handle := *t.tree.(*btree.BTreeG[T])
	return handle.Copy()
}

// freeze returns the tree's current content as a table. The tree may be modified afterwards.
func freeze[T any](t tree[T]) table[T] {
	return table[T]{t.(*btree.BTreeG[T]).Copy()}
}

func (t table[T]) get(key T) (item T, ok bool) {
	if t.tree == nil {
		return item, false
	}
	return t.tree.Get(key)
}

func (t table[T]) len() int {
	if t.tree == nil {
		return 0
	}
	return t.tree.Len()
}

func (t table[T]) scan(yield func(T) bool) {
	if t.tree != nil {
		t.tree.Scan(yield)
	}
}

func (t table[T]) ascend(from T, yield func(T) bool) {
	if t.tree != nil {
		t.tree.Ascend(from, yield)
	}
}
