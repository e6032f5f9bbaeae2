package rawconn

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Relay forwards plaintext Kafka connections to a node. When one side closes, it closes the other.
//
// The callbacks are optional. They get a frame without its size, and return the frame to forward, or
// nil to drop it. They may close the client's connection, or write a whole response to it. Each
// direction of each connection has its own goroutine, which a callback may block until the test's
// context ends.
type Relay struct {
	OnRequest func(client net.Conn, request []byte) []byte
	// OnResponse also gets the request, as it was forwarded.
	OnResponse func(client net.Conn, request, response []byte) []byte
}

// Start listens on an address until the test ends or calls stop. The target need not listen yet.
// Stopping closes all connections, and waits for the callbacks to return.
func (r Relay) Start(t testing.TB, address, target string) (stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatalf("start a relay to %s: %v", target, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			running.Go(func() { r.serve(ctx, client, target) })
		}
	})
	stop = func() {
		listener.Close()
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// serve reports no error, because tests kill nodes and clients. The other side sees a closed connection.
func (r Relay) serve(ctx context.Context, client net.Conn, target string) {
	node, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		client.Close()
		return
	}
	// Requests are kept by correlation ID instead of in order, because Produce with acks=0 has no response.
	var pending sync.Map
	ctx, cancel := context.WithCancel(ctx)
	var directions sync.WaitGroup
	directions.Go(func() {
		defer cancel()
		r.forwardRequests(client, node, &pending)
	})
	directions.Go(func() {
		defer cancel()
		r.forwardResponses(client, node, &pending)
	})
	<-ctx.Done()
	client.Close()
	node.Close()
	directions.Wait()
}

func (r Relay) forwardRequests(client, node net.Conn, pending *sync.Map) {
	for {
		request, err := ReadFrame(client)
		if err != nil || len(request) < 8 { // the key, the version and the correlation ID
			return
		}
		if r.OnRequest != nil {
			if request = r.OnRequest(client, request); request == nil {
				continue
			}
		}
		if r.OnResponse != nil {
			pending.Store(binary.BigEndian.Uint32(request[4:]), request)
		}
		if _, err := node.Write(Frame(request)); err != nil {
			return
		}
	}
}

func (r Relay) forwardResponses(client, node net.Conn, pending *sync.Map) {
	if r.OnResponse == nil {
		_, _ = io.Copy(client, node) // The metadata of a large cluster need not be buffered.
		return
	}
	for {
		response, err := ReadFrame(node)
		if err != nil || len(response) < 4 { // the correlation ID
			return
		}
		request, known := pending.LoadAndDelete(binary.BigEndian.Uint32(response))
		if !known {
			return
		}
		if response = r.OnResponse(client, request.([]byte), response); response == nil {
			continue
		}
		if _, err := client.Write(Frame(response)); err != nil {
			return
		}
	}
}

// KeyOf returns the API key of a request without its size.
func KeyOf(request []byte) kmsg.Key { return kmsg.Key(binary.BigEndian.Uint16(request)) }
