package filecache

import (
	"path/filepath"
	"slices"
)

// Remove implements vfs.FS.
func (c *Cache) Remove(path string) error {
	c.unlink(path)
	return c.wait(func() error { return c.fs.Remove(path) })
}

// RemoveAll implements vfs.FS for a directory with no open files in subdirectories.
func (c *Cache) RemoveAll(path string) error {
	c.unlink(path)
	return c.wait(func() error { return c.fs.RemoveAll(path) })
}

// Rename implements vfs.FS for a file, or for a directory with no open files in
// subdirectories. The caller does not open or rename either path meanwhile.
func (c *Cache) Rename(from, to string) error {
	c.unlink(to)
	files := c.filesAt(from)
	for _, f := range files {
		f.mu.Lock()
		defer f.mu.Unlock()
	}
	if err := c.wait(func() error { return c.fs.Rename(from, to) }); err != nil {
		return err
	}
	for _, f := range files {
		if f.path != "" {
			path := to + f.path[len(filepath.Clean(from)):]
			f.unregisterLocked()
			f.registerLocked(path)
		}
	}
	return nil
}

// filesAt returns the files that have this path or are directly below it.
func (c *Cache) filesAt(path string) []*File {
	path = filepath.Clean(path)
	c.mu.Lock()
	defer c.mu.Unlock()
	files := slices.Clone(c.byName[filepath.Dir(path)][filepath.Base(path)])
	for _, inside := range c.byName[path] {
		files = append(files, inside...)
	}
	return files
}

// unlink prepares the files at a path for losing their name. Those that cannot keep
// a descriptor return ErrRemoved once they have none.
func (c *Cache) unlink(path string) {
	for _, f := range c.filesAt(path) {
		f.mu.Lock()
		if f.path != "" {
			f.holdLocked()
			f.unregisterLocked()
		}
		f.mu.Unlock()
	}
}

func (f *File) registerLocked(path string) {
	f.path = filepath.Clean(path)
	c, dir, name := f.cache, filepath.Dir(f.path), filepath.Base(f.path)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[dir] == nil {
		c.byName[dir] = map[string][]*File{}
	}
	c.byName[dir][name] = append(c.byName[dir][name], f)
}

func (f *File) unregisterLocked() {
	if f.path == "" {
		return
	}
	c, dir, name := f.cache, filepath.Dir(f.path), filepath.Base(f.path)
	f.path = ""
	c.mu.Lock()
	defer c.mu.Unlock()
	names := c.byName[dir]
	names[name] = slices.DeleteFunc(names[name], func(other *File) bool { return other == f })
	if len(names[name]) == 0 {
		delete(names, name)
	}
	if len(names) == 0 {
		delete(c.byName, dir)
	}
}
