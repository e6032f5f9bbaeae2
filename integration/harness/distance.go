//go:build integration

package harness

import (
	"errors"
	"net/netip"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/delaylink"
)

// SetRoundTrip delays every packet between two nodes by half of the round trip, also on open
// connections. The test's own packets are not delayed, and Heal does not remove the delay. It skips
// the test if TUN devices are unavailable.
func (n *Network) SetRoundTrip(a, b int32, roundTrip time.Duration) {
	n.t.Helper()
	check.NoError(n.t, n.delays.SetRoundTrip(n.attach(a), n.attach(b), roundTrip))
}

// setAllRoundTrips sets the round trip between every two hosts.
func (n *Network) setAllRoundTrips(roundTrip time.Duration) {
	n.t.Helper()
	for a := range n.hosts {
		for b := range n.hosts {
			if a < b {
				n.SetRoundTrip(a, b, roundTrip)
			}
		}
	}
}

// attach adds a host to the relay on first use, and returns its address.
func (n *Network) attach(id int32) netip.Addr {
	n.t.Helper()
	h, address := n.hosts[id], netip.MustParseAddr(n.address(id))
	if !h.attached {
		err := n.delays.AddHost(address, h.keeper.Process.Pid)
		if errors.Is(err, delaylink.ErrUnavailable) {
			check.SkipUnavailable(n.t, "%v", err)
		}
		check.NoError(n.t, err)
		h.attached = true
	}
	return address
}
