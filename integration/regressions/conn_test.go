//go:build integration

package regressions

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/protocol"
)

// conn is a raw connection whose errors stop the test.
type conn struct {
	*rawconn.Conn
	t *testing.T
}

func dial(t *testing.T, address string) *conn {
	t.Helper()
	c, err := tryDial(t, address)
	check.NoError(t, err)
	return c
}

func tryDial(t *testing.T, address string) (*conn, error) {
	c, err := rawconn.Dial(t, address, patience)
	return &conn{c, t}, err
}

// send sends a request without waiting for anything.
func (c *conn) send(version int16, req kmsg.Request) {
	c.t.Helper()
	req.SetVersion(version)
	check.NoError(c.t, c.Send(req))
}

// wantClosed waits for the node to close the connection without a response.
func (c *conn) wantClosed() {
	c.t.Helper()
	_ = c.SetDeadline(time.Now().Add(patience))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		c.t.Errorf("%v, want the end of the connection", err)
	}
}

// ask sends a request and returns its response, of type R.
func ask[R kmsg.Response](c *conn, version int16, req kmsg.Request) R {
	c.t.Helper()
	c.send(version, req)
	return receive[R](c)
}

// receive returns the response to the oldest request.
func receive[R kmsg.Response](c *conn) R {
	c.t.Helper()
	resp, err := c.Receive()
	check.NoError(c.t, err)
	return resp.(R)
}

// wantCode checks that an error code is one of those wanted.
func wantCode(t *testing.T, what string, got int16, want ...protocol.Error) {
	t.Helper()
	var names []string
	for _, w := range want {
		if got == int16(w) {
			return
		}
		names = append(names, w.Error())
	}
	t.Errorf("%s: %s (%d), want %s", what, protocol.Error(got), got, strings.Join(names, " or "))
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	check.Eventually(t, patience, what, holds)
}
