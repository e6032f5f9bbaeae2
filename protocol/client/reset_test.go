package client_test

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/client"
)

// relay forwards one connection to a server.
type relay struct {
	addr string
	// onRequest, once set, is called in place of forwarding the client's bytes.
	onRequest atomic.Pointer[context.CancelFunc]
	// ended gets the error with which the client's stream has ended.
	ended chan error
}

func startRelay(t *testing.T, server string) *relay {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	far, err := net.Dial("tcp", server)
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{addr: ln.Addr().String(), ended: make(chan error, 1)}
	var running sync.WaitGroup
	t.Cleanup(func() {
		_, _ = ln.Close(), far.Close()
		running.Wait()
	})
	running.Go(func() {
		near, err := ln.Accept()
		if err != nil {
			return // The test has ended.
		}
		defer near.Close()
		running.Go(func() { _, _ = io.Copy(near, far) })
		r.ended <- r.forward(far, near)
	})
	return r
}

func (r *relay) forward(to, from net.Conn) error {
	buf := make([]byte, 4096)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return err
		}
		if callback := r.onRequest.Load(); callback != nil {
			(*callback)()
		} else if _, err := to.Write(buf[:n]); err != nil {
			return err
		}
	}
}

// The kernel closes the sockets of a killed process without a call of Conn.Close.
func TestSocketThatIsClosedDirectlyIsReset(t *testing.T) {
	r := startRelay(t, serve(t))
	var socket net.Conn
	conn, err := client.Dial(t.Context(), r.addr, client.Config{
		Serial: true, // No goroutine reads, so nothing notices the end of the socket.
		Dial: func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
			socket, err = new(net.Dialer).DialContext(ctx, network, addr)
			return socket, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = socket.Close()
	if err := <-r.ended; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer reads %v, want a reset", err)
	}
}

// Only a reset makes the kernel drop a request that it has not delivered yet.
func TestConnectionIsResetOnlyIfARequestIsUnanswered(t *testing.T) {
	secured, with, _ := serveSecured(t, 0)
	plain := serve(t)
	for name, c := range map[string]struct {
		server    string
		cfg       client.Config
		abandoned bool
		want      error
	}{
		"idle":                 {server: plain, want: io.EOF},
		"idle with TLS":        {server: secured, cfg: with("secret"), want: io.EOF},
		"abandoned":            {server: plain, abandoned: true, want: syscall.ECONNRESET},
		"abandoned with TLS":   {server: secured, cfg: with("secret"), abandoned: true, want: syscall.ECONNRESET},
		"abandoned and serial": {server: plain, cfg: client.Config{Serial: true}, abandoned: true, want: syscall.ECONNRESET},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRelay(t, c.server)
			conn, err := client.Dial(t.Context(), r.addr, c.cfg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r.onRequest.Store(&cancel)
			if c.abandoned {
				if _, err := conn.Request(ctx, kmsg.NewPtrApiVersionsRequest()); !errors.Is(err, context.Canceled) {
					t.Errorf("the request has ended with %v", err)
				}
			}
			_ = conn.Close()
			if err := <-r.ended; !errors.Is(err, c.want) {
				t.Errorf("the peer reads %v, want %v", err, c.want)
			}
		})
	}
}
