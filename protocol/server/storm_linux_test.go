package server

import (
	"net"
	"net/netip"
	"testing"

	"github.com/klamm/klamm/internal/base/turns"
)

func TestImpatientStormIsAcceptedNoFasterThanItIsServedAndANodePassesIt(t *testing.T) {
	const clients, beforeFirstTurn, perRound = 200, acceptsPerTurn - 1, turns.CostPerProcessor / unknownCost
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// The clients are silent at first, so only the listener waits for a round.
	listenerWaits, rounds := make(chan struct{}, 1), make(chan struct{})
	scheduler := turns.New(1, func() {
		select {
		case listenerWaits <- struct{}{}:
		default:
		}
		<-rounds
	})
	scheduler.TryTake(turns.CostPerProcessor)
	for range clients {
		scheduler.AddDeparture()
	}
	nodeHost := netip.MustParseAddr("127.0.0.2")
	scheduler.AddNodeHost(nodeHost)

	var storm []*peer
	connectClients := func() {
		for range clients / 2 {
			storm = append(storm, connect(t, ln.Addr().String()))
		}
	}
	connectClients()
	fromNodeHost := net.Dialer{LocalAddr: &net.TCPAddr{IP: nodeHost.AsSlice()}}
	nc, err := fromNodeHost.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	node := newPeer(t, nc)
	connectClients()

	s, stop := serveOn(t, Config{Turns: scheduler}, ln, metadata(empty))
	defer stop()
	<-listenerWaits
	for round := 1; round <= 3; round++ {
		rounds <- struct{}{}
		<-listenerWaits
		admitted := beforeFirstTurn + round*perRound
		if got := s.Connections(); got != admitted+1 {
			t.Errorf("round %d ends with %d connections, want %d clients and the node", round, got, admitted)
			break
		}
		if got, want := scheduler.Backlog().Logins, clients-admitted; got != want {
			t.Errorf("round %d ends with %d waiting logins, want %d", round, got, want)
		}
	}
	s.cfg.Connections.mu.Lock()
	if s.cfg.Connections.byIP[nodeHost.String()] != 1 {
		t.Error("the node waits behind the clients")
	}
	s.cfg.Connections.mu.Unlock()

	close(rounds)
	for _, client := range append(storm, node) {
		client.send(1, metadataRequest())
		client.expect(1)
	}
}
