//go:build !linux

package bootfile

// MountOf returns "", because only Linux tells the mounts of a file system apart.
func MountOf(string, uint64) string { return "" }
