//go:build integration

package distance

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/delaylink"
)

// These tests check only lower bounds, which a busy machine cannot break.

func TestRefusalBetweenHostsTakesARoundTrip(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	network := harness.NewNetwork(t)
	_, enter := network.AddHost()
	address, _ := network.AddHost()
	network.SetRoundTrip(1, 2, betweenContinents)

	words := append(enter, "env", "LC_ALL=C", "bash", "-c", "exec 3<>/dev/tcp/"+address+"/9092")
	mustTake(t, "a refusal", betweenContinents, func() {
		out, _ := check.Command(t, words[0], words[1:]...).CombinedOutput()
		check.Contains(t, string(out), "Connection refused")
	})
}

func TestHandshakeWithTheLoopbackAliasTakesARoundTrip(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	harness.PrivateLoopback(t)
	var relay delaylink.Relay
	defer relay.Close()
	alias := netip.MustParseAddr("127.74.0.1")
	err := relay.AddLoopback(alias)
	if errors.Is(err, delaylink.ErrUnavailable) {
		check.SkipUnavailable(t, "%v", err)
	}
	check.NoError(t, err)
	check.NoError(t, relay.SetRoundTrip(delaylink.Localhost, alias, betweenContinents))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check.NoError(t, err)
	defer listener.Close()

	mustTake(t, "a handshake", betweenContinents, func() {
		conn, err := net.DialTimeout("tcp", fmt.Sprint(alias, ":", listener.Addr().(*net.TCPAddr).Port), time.Minute)
		check.NoError(t, err)
		conn.Close()
	})
}

func mustTake(t *testing.T, what string, least time.Duration, do func()) {
	t.Helper()
	began := time.Now()
	do()
	if took := time.Since(began); took < least {
		t.Errorf("%s took %v, want at least %v", what, took, least)
	}
}
