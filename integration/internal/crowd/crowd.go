// Package crowd overloads any Kafka-protocol broker with thousands of clients, and runs a steady application
// beside them. The tests in integration/overload and the benchmarks in integration/compare share it.
package crowd

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// fromClientHost connects from another loopback address than the nodes do.
var fromClientHost = &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Control: choosePortAtConnect}

// choosePortAtConnect sets IP_BIND_ADDRESS_NO_PORT on Linux. Without it, bind searches all ports that closed
// connections still hold, which takes the clients' CPU time in a storm.
func choosePortAtConnect(_, _ string, socket syscall.RawConn) error {
	const bindAddressNoPort = 24
	if runtime.GOOS != "linux" {
		return nil
	}
	return socket.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, bindAddressNoPort, 1) // The clients also work without it.
	})
}

// run starts clients evenly during a ramp, and returns when all of them have returned.
func run(ctx context.Context, clients int, ramp time.Duration, client func(index int)) {
	var running sync.WaitGroup
	for i := range clients {
		running.Go(func() {
			if wait.Sleep(ctx, ramp*time.Duration(i)/time.Duration(clients)) {
				client(i)
			}
		})
	}
	running.Wait()
}

// reconnectBackoff is the default of Java's clients.
func reconnectBackoff() wait.Backoff { return wait.NewBackoff(50*time.Millisecond, time.Second) }

func frame(req kmsg.Request) []byte { return new(kmsg.RequestFormatter).AppendRequest(nil, req, 1) }

// Logins are clients that connect within a second, log in with TLS and SASL, and retry the same broker.
type Logins struct {
	Addresses []string
	TLS       *tls.Config
	SASL      sasl.Mechanism
	Clients   int
	// Timeout limits each attempt.
	Timeout time.Duration
	// Repeats lets each client log in again and again. Otherwise it stays connected.
	Repeats bool
	// Shortage, if set, learns of the clients that cannot connect.
	Shortage *Shortage
}

// Run lasts until ctx ends. It returns the number of logins, and the time until the last of them.
func (l Logins) Run(ctx context.Context) (logins int, last time.Duration) {
	dialer := &tls.Dialer{NetDialer: fromClientHost, Config: l.TLS}
	config, began := client.Config{Dial: dialer.DialContext, SASL: l.SASL}, time.Now()
	var mu sync.Mutex
	run(ctx, l.Clients, time.Second, func(index int) {
		for backoff := reconnectBackoff(); ctx.Err() == nil; {
			attempt, cancel := context.WithTimeout(ctx, l.Timeout)
			conn, err := client.Dial(attempt, l.Addresses[index%len(l.Addresses)], config)
			cancel()
			if err != nil {
				l.Shortage.noteDialError(err)
				backoff.Sleep(ctx)
				continue
			}
			mu.Lock()
			logins, last = logins+1, time.Since(began)
			mu.Unlock()
			if !l.Repeats {
				<-ctx.Done()
			}
			conn.Close()
		}
	})
	return logins, last
}

// Producers are connections that send batches with acks=1 to one broker.
type Producers struct {
	Address, Topic string
	Partitions     []int32
	Connections    int
	// InFlight is how many requests each connection keeps in flight, and BatchBytes is their size.
	InFlight, BatchBytes int
	// Interval is the least time between the requests of a connection.
	Interval time.Duration
	// Timeout is the wait for a response after which a client closes its connection, and connects again.
	Timeout time.Duration
	// Shortage, if set, learns of the clients that cannot connect.
	Shortage *Shortage
}

// Run lasts until ctx ends, and adds each response that has no error to a counter.
func (p Producers) Run(ctx context.Context, responses *atomic.Int64) {
	records := requests.Batch(batch.Options{}, batch.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, p.BatchBytes)})
	var frames [][]byte
	for _, partition := range p.Partitions {
		req := requests.Produce(p.Topic, [16]byte{}, partition, records)
		req.Version, req.Acks = produceVersion, 1
		frames = append(frames, frame(req))
	}
	run(ctx, p.Connections, time.Second, func(index int) {
		for backoff := reconnectBackoff(); ctx.Err() == nil; backoff.Sleep(ctx) {
			p.produce(ctx, frames[index%len(frames)], func() {
				responses.Add(1)
				backoff.Reset()
			})
		}
	})
}

// produceVersion is the last version whose response header has no tags.
const produceVersion = 8

// produce sends a request again and again on one connection, until anything fails.
func (p Producers) produce(ctx context.Context, request []byte, succeeded func()) {
	dialing, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	conn, err := fromClientHost.DialContext(dialing, "tcp", p.Address)
	if err != nil {
		p.Shortage.noteDialError(err)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for next := bytes.Repeat(request, p.InFlight); ; next = request {
		sent := time.Now()
		_ = conn.SetDeadline(sent.Add(p.Timeout)) // On a closed connection, the write fails.
		if _, err := conn.Write(next); err != nil {
			return
		}
		response, err := rawconn.ReadFrame(conn)
		if err != nil || !isAccepted(response) {
			return
		}
		succeeded()
		if pause := p.Interval - time.Since(sent); pause > 0 && !wait.Sleep(ctx, pause) {
			return
		}
	}
}

func isAccepted(frame []byte) bool {
	const headerBytes = 4 // the correlation ID
	resp := kmsg.ProduceResponse{Version: produceVersion}
	return len(frame) > headerBytes && resp.ReadFrom(frame[headerBytes:]) == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
}

// SlowConsumers each fetch the start of all partitions of a topic over TLS, and read 20 KB of it a second.
type SlowConsumers struct {
	Address, Topic string
	Partitions     int
	TLS            *tls.Config
	Consumers      int
	// MaxWait is how long a fetch waits for records.
	MaxWait time.Duration
	// OnRecords, if set, is called once for each consumer, when it has read the first bytes of its records.
	OnRecords func()
}

// Run lasts until ctx ends. The consumers start during the ramp, and the counter says how many are reading.
func (s SlowConsumers) Run(ctx context.Context, ramp time.Duration, reading *atomic.Int64) {
	const bytesPerSecond = 20_000
	fetch := requests.Fetch(s.Topic, [16]byte{}, requests.From(0, 0))
	fetch.Version, fetch.MaxBytes, fetch.MinBytes, fetch.MaxWaitMillis = 11, 50<<20, 1, int32(s.MaxWait.Milliseconds())
	for p := int32(1); p < int32(s.Partitions); p++ {
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, requests.From(p, 0))
	}
	dialer, request := &tls.Dialer{NetDialer: fromClientHost, Config: s.TLS}, frame(fetch)
	run(ctx, s.Consumers, ramp, func(int) {
		conn, err := dialer.DialContext(ctx, "tcp", s.Address)
		if err != nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		reading.Add(1)
		defer reading.Add(-1)
		_, err = conn.Write(request)
		for isFirst := true; err == nil && wait.Sleep(ctx, time.Second); isFirst = false {
			_, err = io.CopyN(io.Discard, conn, bytesPerSecond)
			if err == nil && isFirst && s.OnRecords != nil {
				s.OnRecords()
			}
		}
	})
}
