//go:build integration

package security

import (
	"net"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// librdkafka does this to its spare connections when it shuts down. The harness fails the test on a warning.
func TestClientThatHangsUpDuringTheHandshakeCausesNoWarning(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SSL", "")
	n := s.Start()
	w := n.World(s.Options("admin")...)
	conn, err := net.Dial("tcp", n.Address)
	check.NoError(t, err)
	const startOfAClientHello = "\x16\x03\x01"
	_, err = conn.Write([]byte(startOfAClientHello))
	check.NoError(t, err)
	check.NoError(t, conn.Close())
	w.Await("the line about the handshake", func() bool { return strings.Contains(n.Log(), "TLS handshake failed") })
}
