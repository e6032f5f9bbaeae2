//go:build integration

package rawconn

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/freeport"
)

// relayedConn is both ends of a connection through a relay. The test plays the client and the node.
type relayedConn struct {
	client, node net.Conn
	address      string
	stop         func()
}

func freeAddress(t *testing.T) string { return "127.0.0.1:" + freeport.Several(t, 1)[0] }

// connectThrough runs the relay for the duration of t, and closes the connection's ends with owner.
func connectThrough(t, owner *testing.T, r Relay) relayedConn {
	listener, err := net.Listen("tcp", freeAddress(t))
	check.NoError(t, err)
	defer listener.Close()
	c := relayedConn{address: freeAddress(t)}
	c.stop = r.Start(t, c.address, listener.Addr().String())
	c.client, err = Dial(owner, c.address, 0)
	check.NoError(t, err)
	c.node, err = listener.Accept()
	check.NoError(t, err)
	owner.Cleanup(func() { c.node.Close() })
	return c
}

// In these tests, a request begins with "keyv" for its key and version. The correlation IDs are text too.
func send(t *testing.T, to net.Conn, frames ...string) {
	t.Helper()
	for _, frame := range frames {
		_, err := to.Write(Frame([]byte(frame)))
		check.NoError(t, err)
	}
}

func expect(t *testing.T, from net.Conn, frames ...string) {
	t.Helper()
	for _, want := range frames {
		got, err := ReadFrame(from)
		check.NoError(t, err)
		check.Equal(t, "the frame", string(got), want)
	}
}

func expectClosed(t *testing.T, conns ...net.Conn) {
	t.Helper()
	for _, conn := range conns {
		_, err := ReadFrame(conn)
		check.Equal(t, "the result of a read", err, io.EOF)
	}
}

func TestRelayForwardsPipelinedRequests(t *testing.T) {
	c := connectThrough(t, t, Relay{})
	send(t, c.client, "keyv0001", "keyv0002")
	expect(t, c.node, "keyv0001", "keyv0002")
	send(t, c.node, "0001", "0002")
	expect(t, c.client, "0001", "0002")
}

func TestRelayCallbacksChangeAndDropFrames(t *testing.T) {
	c := connectThrough(t, t, Relay{
		OnRequest: func(_ net.Conn, request []byte) []byte {
			if strings.HasSuffix(string(request), "drop") {
				return nil
			}
			return append(request, " changed"...)
		},
		OnResponse: func(_ net.Conn, request, response []byte) []byte {
			if strings.HasSuffix(string(response), "drop") {
				return nil
			}
			return slices.Concat(response, []byte(" to "), request)
		},
	})
	send(t, c.client, "keyv0001 drop", "keyv0002", "keyv0003", "keyv0004")
	expect(t, c.node, "keyv0002 changed", "keyv0003 changed", "keyv0004 changed")
	send(t, c.node, "0003 drop", "0004") // Request 2 has no response, as with acks=0.
	expect(t, c.client, "0004 to keyv0004 changed")
}

func TestRelayClosesConnections(t *testing.T) {
	r := Relay{OnResponse: func(_ net.Conn, _, response []byte) []byte { return response }}
	for name, end := range map[string]func(*testing.T, relayedConn){
		"the client closes": func(t *testing.T, c relayedConn) {
			c.client.Close()
			expectClosed(t, c.node)
		},
		"the node closes": func(t *testing.T, c relayedConn) {
			c.node.Close()
			expectClosed(t, c.client)
		},
		"a request has no header": func(t *testing.T, c relayedConn) {
			send(t, c.client, "key")
			expectClosed(t, c.client, c.node)
		},
		"a response has no request": func(t *testing.T, c relayedConn) {
			send(t, c.node, "0001")
			expectClosed(t, c.client, c.node)
		},
		"the target does not listen": func(t *testing.T, c relayedConn) {
			second, err := Dial(t, c.address, 0)
			check.NoError(t, err)
			expectClosed(t, second)
		},
		"the test stops the relay": func(t *testing.T, c relayedConn) {
			c.stop()
			expectClosed(t, c.client, c.node)
			check.Equal(t, "the relay accepts connections", Accepts(c.address), false)
		},
	} {
		t.Run(name, func(t *testing.T) { end(t, connectThrough(t, t, r)) })
	}
}

func TestRelayEndsWithItsTest(t *testing.T) {
	var c relayedConn
	var returned bool
	t.Run("a callback blocks", func(inner *testing.T) {
		entered := make(chan struct{})
		c = connectThrough(inner, t, Relay{OnRequest: func(net.Conn, []byte) []byte {
			close(entered)
			<-inner.Context().Done()
			returned = true
			return nil
		}})
		send(inner, c.client, "keyv0001")
		<-entered
	})
	check.Equal(t, "the callback has returned", returned, true)
	expectClosed(t, c.client, c.node)
	check.Equal(t, "the relay accepts connections", Accepts(c.address), false)
}
