package filecache

import "github.com/klamm/klamm/storage/vfs"

var _ vfs.Linker = (*Cache)(nil)

// Link passes vfs.Link on.
func (c *Cache) Link(from, to string) error { return vfs.Link(c.fs, from, to) }
