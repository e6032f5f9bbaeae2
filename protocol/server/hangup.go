package server

import "net"

// hangupReporter is a connection that is no socket, such as that of a simulation, and knows whether its peer has left.
type hangupReporter interface{ PeerHasClosed() bool }

// peerHasClosed reports whether the peer has closed or reset a connection, also behind unread bytes.
func peerHasClosed(nc net.Conn) bool {
	if reporter, ok := nc.(hangupReporter); ok {
		return reporter.PeerHasClosed()
	}
	return socketPeerHasClosed(nc)
}
