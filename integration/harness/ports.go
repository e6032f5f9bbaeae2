//go:build integration

package harness

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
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

// FreePort reserves a port.
func FreePort(t *testing.T) string {
	t.Helper()
	return freePorts(t, 1)[0]
}

func freePorts(t *testing.T, count int) []string {
	t.Helper()
	reserved.Lock()
	defer reserved.Unlock()
	var ports []string
	for tries := 0; len(ports) < count; tries++ {
		if tries == portCount {
			t.Fatal("no free port")
		}
		port := strconv.Itoa(firstPort + rand.IntN(portCount))
		socket, err := net.ListenPacket("udp4", "127.0.0.1:"+port)
		if err != nil {
			continue
		}
		reserved.sockets = append(reserved.sockets, socket)
		if listener, err := net.Listen("tcp4", "127.0.0.1:"+port); err == nil {
			listener.Close()
			ports = append(ports, port)
		}
	}
	return ports
}
