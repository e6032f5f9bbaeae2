//go:build integration

package nemesis

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lateRequests makes requests of clients arrive late, as they do when a network or a
// broker stalls on a connection that the client has given up. A delayed request arrives
// only after the client has seen its connection fail. A replayed one arrives both on
// time and late.
type lateRequests struct {
	percent int // of the selected requests
	// longest limits the delay of one request in five. The others arrive within the
	// producer's next few transactions.
	longest time.Duration

	mu                sync.Mutex
	rand              *rand.Rand
	stopped           bool
	delayed, replayed map[kmsg.Key]int
	arriving          sync.WaitGroup
}

func newLateRequests(seed uint64, percent int, longest time.Duration) *lateRequests {
	return &lateRequests{
		percent: percent, longest: longest, rand: rand.New(rand.NewPCG(seed, 0)),
		delayed: map[kmsg.Key]int{}, replayed: map[kmsg.Key]int{},
	}
}

// dialer returns a dial function whose connections make requests of these APIs late.
func (l *lateRequests) dialer(keys ...kmsg.Key) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &lateConn{Conn: c, late: l, keys: keys}, nil
	}
}

// stop makes no more requests late, and waits until those under way have been sent.
func (l *lateRequests) stop() {
	l.mu.Lock()
	l.stopped = true
	l.mu.Unlock()
	l.arriving.Wait()
}

// maybeSendLate decides the fate of a request, and reports whether it is withheld for now.
func (l *lateRequests) maybeSendLate(key kmsg.Key, addr string, frame []byte) (withheld bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped || l.rand.IntN(100) >= l.percent {
		return false
	}
	limit := 300 * time.Millisecond
	if l.rand.IntN(5) == 0 {
		limit = l.longest
	}
	delay := time.Duration(l.rand.Int64N(int64(limit)))
	frame = bytes.Clone(frame)
	l.arriving.Go(func() {
		time.Sleep(delay)
		sendFrame(addr, frame)
	})
	if withheld = l.rand.IntN(3) == 0; withheld {
		l.delayed[key]++
	} else {
		l.replayed[key]++
	}
	return withheld
}

// sendFrame sends one request on a new connection. It ignores errors, because the broker
// may be down, and nobody waits for the response.
func sendFrame(addr string, frame []byte) {
	const patience = 2 * time.Second
	c, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(patience))
	if _, err := c.Write(frame); err == nil {
		_, _ = c.Read(make([]byte, 1)) // a broker may drop the request of a closed connection
	}
}

// lateConn is a connection of franz-go, which passes each request to Write in one piece.
type lateConn struct {
	net.Conn
	late *lateRequests
	keys []kmsg.Key
}

func (c *lateConn) Write(frame []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(frame[4:]))
	if slices.Contains(c.keys, key) && c.late.maybeSendLate(key, c.RemoteAddr().String(), frame) {
		return len(frame), c.Close()
	}
	return c.Conn.Write(frame)
}
