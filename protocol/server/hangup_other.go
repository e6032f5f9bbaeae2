//go:build !linux

package server

import "net"

// peerHasClosed does not know, so the request of a client that has left is still handled.
func peerHasClosed(net.Conn) bool { return false }
