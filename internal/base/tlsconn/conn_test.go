package tlsconn

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// counted counts the writes to a socket.
type counted struct {
	*net.TCPConn
	writes atomic.Int32
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.TCPConn.Write(p)
}

func sockets(t *testing.T) (dialed *counted, accepted net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	nc, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if accepted, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = nc.Close(), accepted.Close() })
	return &counted{TCPConn: nc.(*net.TCPConn)}, accepted
}

func handshake(side func(net.Conn, *tls.Config) *tls.Conn, config *tls.Config) func(net.Conn) (*tls.Conn, error) {
	return func(nc net.Conn) (*tls.Conn, error) {
		conn := side(nc, config)
		return conn, conn.Handshake()
	}
}

// pair connects a client that trusts the given CA to a server with a certificate of ca.
func pair(t *testing.T, ca, trusted *certstest.CA) (client, server *Conn, socket *counted, clientErr, serverErr error) {
	socket, accepted := sockets(t)
	config := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "node").TLS()}}
	var done sync.WaitGroup
	done.Go(func() { server, serverErr = New(accepted, handshake(tls.Server, config)) })
	client, clientErr = New(socket, handshake(tls.Client, &tls.Config{RootCAs: trusted.Pool(), ServerName: "localhost"}))
	done.Wait()
	return client, server, socket, clientErr, serverErr
}

func connected(t *testing.T) (client, server *Conn, socket *counted) {
	t.Helper()
	ca := certstest.NewCA(t, "ca")
	client, server, socket, clientErr, serverErr := pair(t, ca, ca)
	if err := errors.Join(clientErr, serverErr); err != nil {
		t.Fatal(err)
	}
	return client, server, socket
}

func TestBulkDataTakesFewWritesAndLeavesNoBuffer(t *testing.T) {
	data := make([]byte, 4<<20)
	_, _ = rand.Read(data)
	for name, test := range map[string]struct{ inUse, maxWrites int32 }{
		"with buffers":     {0, 40},
		"all buffers used": {minBuffers, 300},
	} {
		t.Run(name, func(t *testing.T) {
			buffersInUse.Add(test.inUse)
			defer buffersInUse.Add(-test.inUse)
			client, server, socket := connected(t)
			var sent sync.WaitGroup
			sent.Go(func() {
				if err := client.WriteBuffers(data[:10], data[10:]); err != nil {
					t.Error(err)
				}
			})
			got := make([]byte, len(data))
			if _, err := io.ReadFull(server, got); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("the data arrived changed: %v", err)
			}
			sent.Wait()
			if n := socket.writes.Load(); n > test.maxWrites {
				t.Errorf("%d writes, want at most %d", n, test.maxWrites)
			}

			// A read that times out holds no buffer, and can be repeated.
			_ = server.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
			if _, err := server.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) || buffersInUse.Load() != test.inUse {
				t.Errorf("idle read: %v, with %d buffers in use", err, buffersInUse.Load())
			}
			_ = server.SetReadDeadline(time.Time{})
			_, _ = client.Write([]byte("more"))
			if n, err := server.Read(got); err != nil || string(got[:n]) != "more" {
				t.Errorf("after a timeout: %q, %v", got[:n], err)
			}
		})
	}
}

func TestCloseDoesNotWaitForStalledPeer(t *testing.T) {
	client, server, socket := connected(t)
	chunk := make([]byte, 1<<20)
	if _, err := client.Write(chunk[:100_000]); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(server, chunk[:50_000]); err != nil { // leaves bytes read ahead
		t.Fatal(err)
	}
	// Fill the socket behind the back of TLS, so that its close_notify alert blocks.
	for _, size := range []int{len(chunk), 1} {
		_ = socket.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		for err := error(nil); err == nil; {
			_, err = socket.Write(chunk[:size])
		}
	}
	start := time.Now()
	_, _ = client.Close(), server.Close()
	if took := time.Since(start); took > 4*time.Second || buffersInUse.Load() != 0 {
		t.Errorf("Close took %v and left %d buffers in use", took, buffersInUse.Load())
	}
}

func TestHandshakeErrorsAreClassified(t *testing.T) {
	_, _, _, clientErr, serverErr := pair(t, certstest.NewCA(t, "ca"), certstest.NewCA(t, "other"))
	if !Refused(clientErr) || !Refused(serverErr) {
		t.Errorf("an untrusted certificate is not a refusal: %v; %v", clientErr, serverErr)
	}
	for sent, want := range map[string]struct{ silent, refused bool }{
		"": {silent: true}, "\x16\x03\x01": {}, "\x00\x00\x00\x0aplain text": {refused: true},
	} {
		socket, accepted := sockets(t)
		_, _ = socket.Write([]byte(sent))
		_ = socket.CloseWrite()
		_, err := New(accepted, handshake(tls.Server, new(tls.Config)))
		if err == nil || errors.Is(err, ErrSilent) != want.silent || Refused(err) != want.refused {
			t.Errorf("%q: %v, want %+v", sent, err, want)
		}
	}
}

func TestBuffersFollowTheMemoryLimit(t *testing.T) {
	defer SetMemoryLimit(0)
	defer buffersInUse.Store(buffersInUse.Swap(minBuffers))
	if takeBuffer() != nil {
		t.Error("got a buffer beyond the default limit")
	}
	SetMemoryLimit((minBuffers + 1) * bufferBytes)
	if first, second := takeBuffer(), takeBuffer(); first == nil || second != nil {
		t.Error("a limit that has room for one more buffer does not admit exactly one")
	}
}
