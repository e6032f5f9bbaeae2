//go:build !linux

package server

import "net"

// socketPeerHasClosed does not know, so the request of a client that has left is still handled.
func socketPeerHasClosed(net.Conn) bool { return false }
