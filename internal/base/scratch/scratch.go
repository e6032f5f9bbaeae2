// Package scratch lists the directories whose contents end with this process, and therefore need no syncs. On macOS, a
// sync takes about 20 ms, and a node makes dozens before it has stored its first record.
//
// The list belongs to the process and not to a node, because the log, the Raft store and the tools that format a
// directory all reach the disk by different ways.
package scratch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

var (
	mu sync.RWMutex
	// prefixes are the directories, each with a final separator.
	prefixes []string
)

// Add lists a directory that will be deleted. The caller calls remove when it has deleted it.
func Add(dir string) (remove func()) {
	prefix := filepath.Clean(dir) + string(filepath.Separator)
	mu.Lock()
	defer mu.Unlock()
	prefixes = append(prefixes, prefix)
	return sync.OnceFunc(func() {
		mu.Lock()
		defer mu.Unlock()
		i := slices.Index(prefixes, prefix)
		prefixes = slices.Delete(prefixes, i, i+1)
	})
}

// Contains reports whether a path is a listed directory, or is inside one. It follows no links.
func Contains(path string) bool {
	mu.RLock()
	defer mu.RUnlock()
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return strings.HasPrefix(filepath.Clean(path)+string(filepath.Separator), prefix)
	})
}

// Sync syncs a file or a directory, unless it is in a listed directory.
func Sync(f *os.File) error {
	if Contains(f.Name()) {
		return nil
	}
	return f.Sync()
}
