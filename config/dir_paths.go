package config

import (
	"os"
	"path/filepath"
	"slices"
)

// absoluteDir resolves a relative directory, because the APIs name log directories by absolute
// paths. An absolute path keeps its spelling, which is in the labels of metrics.
func absoluteDir(dir string) string {
	if dir == "" || filepath.IsAbs(dir) {
		return dir
	}
	base, err := os.Getwd()
	if err == nil && !filepath.IsLocal(dir) {
		// If $PWD has a symbolic link, ".." means the parent of the link's target.
		base, err = filepath.EvalSymlinks(base)
	}
	if err != nil {
		return dir
	}
	return filepath.Join(base, dir)
}

func absoluteDirs(dirs []string) (absolute []string) {
	for _, dir := range dirs {
		absolute = append(absolute, absoluteDir(dir))
	}
	return absolute
}

// containsDir reports whether a list names a directory, by a relative or an absolute path.
func containsDir(list []string, dir string) bool {
	dir = filepath.Clean(absoluteDir(dir))
	return slices.ContainsFunc(list, func(other string) bool { return filepath.Clean(absoluteDir(other)) == dir })
}
