//go:build !linux

package server

import (
	"errors"
	"net"
	"net/netip"
)

// Only Linux reports a closed connection behind unread bytes. Elsewhere a lobby stays empty.
type (
	acceptQueue struct{}
	socket      struct{}
)

func acceptQueueOf(net.Listener) *acceptQueue               { return nil }
func (*acceptQueue) take(int, func(socket, netip.AddrPort)) {}
func (socket) open() (net.Conn, error)                      { return nil, errors.ErrUnsupported }
func (socket) close()                                       {}
func (socket) peek([]byte) int                              { return 0 }
func (socket) hasClosed() bool                              { return false }
func closedAmong(arrivals []arrival) []bool                 { return make([]bool, len(arrivals)) }
