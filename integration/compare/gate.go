package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

const gatePortOffset = 70

// gate forwards connections to a port. While it is locked it forwards nothing, as a firewall that drops packets does.
type gate struct {
	sync.RWMutex
	// narrow, if set, limits the responses to one broker on the connections that it opens afterwards.
	narrow atomic.Pointer[narrowLink]
}

// narrowLink is the way to one broker. Several gates may share it.
type narrowLink struct {
	broker int32
	bytes  *rate.Limiter
}

// linkChunkBytes is how much one connection sends before the next connection's turn.
const linkChunkBytes = 16 << 10

func newNarrowLink(broker int32, bytesPerSecond int) *narrowLink {
	return &narrowLink{broker, rate.NewLimiter(rate.Limit(bytesPerSecond), 2*linkChunkBytes)}
}

// carries reports whether a connection's first request is from the link's broker. Both servers begin the client ID
// of a fetcher with the broker's ID.
func (l *narrowLink) carries(requests *bufio.Reader) bool {
	const clientIDAt = 14
	prefix := fmt.Sprintf("broker-%d-", l.broker)
	header, err := requests.Peek(clientIDAt + len(prefix))
	return err == nil && string(header[clientIDAt:]) == prefix
}

type narrowReader struct {
	link *narrowLink
	from io.Reader
}

func (r narrowReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(len(p), linkChunkBytes)])
	time.Sleep(r.link.bytes.ReserveN(time.Now(), n).Delay())
	return n, err
}

// gatedSettings make the brokers reach each other through their gates. Clients and controllers do not use them.
func gatedSettings(port int) []string {
	listeners := func(offset int) string {
		return fmt.Sprintf("PLAINTEXT://localhost:%d@INDEX@,REPLICATION://localhost:%d@INDEX@", port/10, (port+offset)/10)
	}
	return []string{
		fmt.Sprintf("listeners=%s,CONTROLLER://localhost:%d@INDEX@", listeners(replicationPortOffset), (port+100)/10),
		"advertised.listeners=" + listeners(gatePortOffset),
		"listener.security.protocol.map=REPLICATION:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=REPLICATION",
	}
}

func (s *servers) openGatesLocked(tg *target, port, nodes int) error {
	for i := range nodes {
		listener, err := net.Listen("tcp", fmt.Sprint("localhost:", port+gatePortOffset+i))
		if err != nil {
			return err
		}
		g := new(gate)
		s.stops, tg.gates = append(s.stops, listener.Close), append(tg.gates, g)
		go g.serve(listener, fmt.Sprint("localhost:", port+replicationPortOffset+i))
	}
	return nil
}

func (g *gate) serve(listener net.Listener, to string) {
	for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
		far, err := net.Dial("tcp", to)
		if err != nil {
			near.Close() // as a direct connection would have failed
			continue
		}
		go g.connect(near, far)
	}
}

func (g *gate) connect(near, far net.Conn) {
	requests, responses := bufio.NewReader(near), io.Reader(far)
	if link := g.narrow.Load(); link != nil && link.carries(requests) {
		responses = narrowReader{link, far}
	}
	go g.forward(far, requests)
	g.forward(near, responses)
}

// forward ends with either connection.
func (g *gate) forward(to net.Conn, from io.Reader) {
	defer to.Close()
	_, _ = io.Copy(gatedWriter{g, to}, from)
}

type gatedWriter struct {
	gate *gate
	to   io.Writer
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.to.Write(p)
}
