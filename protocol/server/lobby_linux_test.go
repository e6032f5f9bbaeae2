package server

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/turns"
)

// fullLobby returns a lobby in which the given number of clients have waited since the returned time.
func fullLobby(t *testing.T, clients int) (*lobby, []*peer, time.Time) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	l := newLobby(&Server{cfg: Config{Turns: turns.New(1, func() {}), Connections: NewConnections(NoConnectionLimits())}}, ln)
	t.Cleanup(func() { l.empty(reset) })
	var peers []*peer
	now := time.Now()
	for len(peers) < clients {
		peers = append(peers, connect(t, ln.Addr().String()))
		for len(l.waiting) < len(peers) {
			l.fill(now)
		}
	}
	return l, peers, now
}

func mustOpenTo(t *testing.T, a arrival, client *peer) {
	t.Helper()
	nc, err := a.open()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if got, want := nc.RemoteAddr().String(), client.LocalAddr().String(); got != want {
		t.Errorf("got the connection from %s, want that from %s", got, want)
	}
}

func TestLobbyDropsClientsThatHaveLeftWithoutRecords(t *testing.T) {
	withoutAcks := kmsg.NewPtrProduceRequest()
	withoutAcks.Version, withoutAcks.Acks = 9, 0
	sent := [][]kmsg.Request{{metadataRequest(), withoutAcks}, nil, {produceRequest(), produceRequest()}}
	l, clients, arrived := fullLobby(t, len(sent)+1)
	for i, requests := range sent {
		for _, req := range requests {
			clients[i].send(1, req)
		}
		_ = clients[i].Close()
		for !l.waiting[i].socket.hasClosed() {
		}
	}
	if l.sweep(arrived); len(l.waiting) != len(clients) {
		t.Fatal("the lobby has dropped a client that it has not kept waiting")
	}
	if l.sweep(arrived.Add(turns.ImpatientAfter)); len(l.waiting) != 2 {
		t.Fatalf("the lobby keeps %d clients, want the one that waits and the one with acks=0", len(l.waiting))
	}
	mustOpenTo(t, l.choose(arrived), clients[len(sent)])
	mustOpenTo(t, l.choose(arrived), clients[0])
}

func TestLobbyPrefersNewClientsButAdmitsPatientOnes(t *testing.T) {
	l, clients, arrived := fullLobby(t, 10)
	for _, want := range []int{9, 8, 7, 6} {
		mustOpenTo(t, l.choose(arrived), clients[want])
	}
	for _, want := range []int{5, 0, 4, 1, 3, 2} {
		mustOpenTo(t, l.choose(arrived.Add(patientAfter)), clients[want])
	}
}

func TestLobbyOpensFewConnectionsOnlyWhileClientsGiveUp(t *testing.T) {
	l, _, _ := fullLobby(t, 1)
	l.server.cfg.Turns.AddDeparture()
	for _, want := range []int{1, acceptsPerTurn} {
		if l.awaitTurn(t.Context()); l.allowance != want {
			t.Errorf("the turn opens %d connections, want %d", l.allowance, want)
		}
	}
}

func TestLobbyLeavesDescriptorsForOpenConnections(t *testing.T) {
	l, _, _ := fullLobby(t, 10)
	l.server.cfg.Connections.SetCapacity(8)
	if l.awaitTurn(t.Context()); len(l.waiting) != 4 || len(l.passing) != 6 {
		t.Errorf("%d clients wait and %d pass, want 4 and 6", len(l.waiting), len(l.passing))
	}
}

func TestLobbiesShareTheSpareDescriptors(t *testing.T) {
	cs := NewConnections(NoConnectionLimits())
	cs.SetCapacity(100)
	first := cs.reserveWaiting(0, 40)
	if second := cs.reserveWaiting(0, 40); first != 40 || second != 10 {
		t.Errorf("the lobbies get %d and %d sockets, want 40 and 10", first, second)
	}
	cs.reserveWaiting(first, 0)
	if second := cs.reserveWaiting(10, 80); second != 50 {
		t.Errorf("the remaining lobby gets %d sockets, want 50", second)
	}
}

func TestStormFromTheHostOfANodeWaitsLikeAnyOther(t *testing.T) {
	l, _, now := fullLobby(t, 0)
	l.server.cfg.Turns.AddNodeHost(netip.MustParseAddr("127.0.0.1"))
	for connected := 1; connected <= maxPasses+3; connected++ {
		connect(t, l.ln.Addr().String())
		for len(l.passing)+len(l.waiting) < connected {
			l.fill(now)
		}
	}
	if len(l.passing) != maxPasses {
		t.Errorf("%d connections pass, and %d wait", len(l.passing), len(l.waiting))
	}
}

func TestLobbyKeepsTheBytesOfAConnectionThatWasReset(t *testing.T) {
	l, clients, arrived := fullLobby(t, 1)
	if _, err := clients[0].Write([]byte("records")); err != nil {
		t.Fatal(err)
	}
	reset(clients[0].Conn)
	next := l.choose(arrived)
	for !next.socket.hasClosed() {
	}
	nc, err := next.open()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	read, _ := io.ReadAll(nc) // It ends with the reset.
	if string(read) != "records" || nc.RemoteAddr().String() != clients[0].LocalAddr().String() {
		t.Errorf("got %q from %v", read, nc.RemoteAddr())
	}
}
