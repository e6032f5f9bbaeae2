//go:build !linux

package server

import (
	"math"
	"syscall"
)

// sendRoom does not know, so a write to a slow reader keeps its buffers.
func sendRoom(syscall.RawConn) int { return math.MaxInt }

func awaitWritable(syscall.RawConn) error { return nil }
