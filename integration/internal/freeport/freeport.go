//go:build integration

// Package freeport reserves TCP ports against the tests of all processes.
package freeport

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// The ports lie below the kernel's ephemeral range, so that no outgoing connection
// takes the port of a node that is down.
const firstPort, portCount = 10_000, 9_000

// reserved holds a UDP socket for each TCP port that this process has given out. That
// reserves the number against the tests of other processes until this one ends.
var reserved struct {
	sync.Mutex
	sockets []net.PacketConn
}

// Pair reserves a port and the one that lies a distance above it, and returns the first.
// It is for programs that derive one port from another.
func Pair(t *testing.T, distance int) string {
	t.Helper()
	for range portCount {
		port := firstPort + rand.IntN(portCount-distance)
		if reserve(port) && reserve(port+distance) {
			return strconv.Itoa(port)
		}
	}
	t.Fatal("no free pair of ports")
	return ""
}

// Several reserves count ports.
func Several(t *testing.T, count int) []string {
	t.Helper()
	var ports []string
	for tries := 0; len(ports) < count; tries++ {
		if tries == portCount {
			t.Fatal("no free port")
		}
		if port := firstPort + rand.IntN(portCount); reserve(port) {
			ports = append(ports, strconv.Itoa(port))
		}
	}
	return ports
}

// reserve takes a port for this process, and reports whether it was free.
func reserve(port int) bool {
	socket, err := net.ListenPacket("udp4", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	reserved.Lock()
	defer reserved.Unlock()
	reserved.sockets = append(reserved.sockets, socket)
	return canBind(port)
}

// canBind reports whether nothing listens on a TCP port. It does not listen itself: a process that
// another test is starting holds a copy of the socket until its exec, which would occupy the port.
func canBind(port int) bool {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	syscall.CloseOnExec(fd)
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}) == nil
}
