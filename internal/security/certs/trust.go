package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/klamm/klamm/internal/base/system"
)

// trustCheckTimeout only guards against a hang: both sides are in this process.
const trustCheckTimeout = 30 * time.Second

// CheckTrust runs a handshake between c and s, without a host name, and reports
// why it fails. Kafka checks the inter-broker listener in this way.
func CheckTrust(c *Client, s *Server) error {
	// On a net.Pipe, an alert and the other side's next message would block each other.
	near, far, err := system.SocketPair()
	if err != nil {
		return err
	}
	defer near.Close()
	ctx, cancel := context.WithTimeout(context.Background(), trustCheckTimeout)
	defer cancel()
	serverDone := make(chan error, 1)
	go func() {
		defer far.Close()
		_, _, err := s.Handshake(ctx, far)
		serverDone <- err
	}()
	clientErr := tls.Client(near, c.config("", false)).HandshakeContext(ctx)
	serverErr := <-serverDone
	// The side that found the problem has the better message. The other saw an alert.
	if _, alerted := errors.AsType[*net.OpError](clientErr); clientErr != nil && (!alerted || serverErr == nil) {
		return clientErr
	}
	return serverErr
}
