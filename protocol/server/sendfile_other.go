//go:build !linux

package server

import "os"

// sendfile sends nothing, so the caller copies the region.
func (c *Conn) sendfile(*os.File, int64, int) (int, error) { return 0, nil }
