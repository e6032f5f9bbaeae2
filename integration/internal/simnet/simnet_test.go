package simnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

const (
	delay       = time.Millisecond
	bufferBytes = 8
)

// pair is a connection between two hosts.
type pair struct {
	network          *Network
	client, server   *Process
	dialed, accepted net.Conn
}

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Config{Delay: func(_, _ string) time.Duration { return delay }, BufferBytes: bufferBytes})
		p := pair{network: n, client: n.Host("client").Start(), server: n.Host("server").Start()}
		listener := p.server.Listen(1)
		var err error
		p.dialed, err = p.client.Dial(t.Context(), "server:1")
		check.NoError(t, err)
		p.accepted, err = listener.Accept()
		check.NoError(t, err)
		test(t, p)
	})
}

func write(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_, err := c.Write([]byte(text))
	check.NoError(t, err)
}

// expectRead reads for at most a second.
func expectRead(t *testing.T, c net.Conn, want string, wantErr error) {
	t.Helper()
	check.NoError(t, c.SetReadDeadline(time.Now().Add(time.Second)))
	got, err := io.ReadAll(c)
	if string(got) != want || !errors.Is(err, wantErr) {
		t.Fatalf("read %q, %v; want %q, %v", got, err, want, wantErr)
	}
}

func TestBytesArriveBeforeTheEnd(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		began := time.Now()
		write(t, p.dialed, "abc")
		p.client.Kill()
		expectRead(t, p.accepted, "abc", nil)
		if took := time.Since(began); took != delay {
			t.Errorf("the bytes took %v", took)
		}
	})
}

func TestWriteWaitsForTheReader(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		check.NoError(t, p.dialed.SetDeadline(time.Now().Add(time.Second)))
		if n, err := p.dialed.Write([]byte("0123456789")); n != bufferBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("wrote %d bytes, %v", n, err)
		}
		check.NoError(t, p.dialed.SetDeadline(time.Time{}))
		go func() { _, _ = p.dialed.Write([]byte("89abcdefghij")) }()
		expectRead(t, p.accepted, "0123456789abcdefghij", os.ErrDeadlineExceeded)
	})
}

func TestCutHoldsOneDirection(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		write(t, p.dialed, "a")
		heal := p.network.Cut(p.client.host, p.server.host)
		write(t, p.dialed, "b")
		write(t, p.accepted, "c")
		expectRead(t, p.accepted, "", os.ErrDeadlineExceeded)
		expectRead(t, p.dialed, "c", os.ErrDeadlineExceeded)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.client.Dial(ctx, "server:1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("dial over a cut: %v", err)
		}
		heal()
		expectRead(t, p.accepted, "ab", os.ErrDeadlineExceeded)
	})
}

func TestPowerCutIsSilentUntilTheHostReturns(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.server.CutPower()
		write(t, p.dialed, "a")
		expectRead(t, p.dialed, "", os.ErrDeadlineExceeded)
		p.server.host.Start()
		expectRead(t, p.dialed, "", syscall.ECONNRESET)
		if _, err := p.client.Dial(t.Context(), "server:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial a host without a listener: %v", err)
		}
	})
}

func TestCloseWithUnreadBytesResets(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		write(t, p.dialed, "a")
		time.Sleep(delay)
		check.NoError(t, p.accepted.Close())
		expectRead(t, p.dialed, "", syscall.ECONNRESET)
	})
}

func TestResetLosesBytesInFlight(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		write(t, p.dialed, "a")
		p.network.Conns()[0].Reset()
		expectRead(t, p.accepted, "", syscall.ECONNRESET)
		if _, err := p.dialed.Write([]byte("b")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write after a reset: %v", err)
		}
	})
}

func TestCloseShowsBehindUnreadBytes(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		write(t, p.dialed, "unread")
		check.NoError(t, p.dialed.Close())
		accepted := p.accepted.(*Conn)
		if accepted.PeerHasClosed() {
			t.Error("the close shows before it has arrived")
		}
		if time.Sleep(delay); !accepted.PeerHasClosed() {
			t.Error("the close does not show after it has arrived")
		}
		expectRead(t, accepted, "unread", nil)
	})
}

func TestConcurrentWritesWaitWithoutStoppingTheClock(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		const first, second = "more than a buffer, ", "and as much again"
		for _, text := range []string{first, second} {
			go write(t, p.dialed, text)
			synctest.Wait()
		}
		expectRead(t, p.accepted, first+second, os.ErrDeadlineExceeded)
	})
}
