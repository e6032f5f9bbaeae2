//go:build integration

package harness

import "testing"

// NewNetwork returns a bridge for hosts whose processes the test starts itself. The
// package's TestMain must call WithNetwork.
func NewNetwork(t *testing.T) *Network {
	t.Helper()
	PrivateLoopback(t)
	return newNetwork(t)
}

// AddHost adds a host. It returns its IP address, and the words that run a command on it.
func (n *Network) AddHost() (address string, enter []string) {
	n.t.Helper()
	id := int32(len(n.hosts) + 1)
	n.add(id)
	return n.address(id), n.hosts[id].enter()
}
