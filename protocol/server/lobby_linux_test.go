package server

import (
	"net"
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
	nc, err := a.socket.open()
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
	for _, want := range []int{5, 4, 3, 0, 2, 1} {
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

func TestLobbySkipsAConnectionThatWasReset(t *testing.T) {
	l, clients, arrived := fullLobby(t, 1)
	reset(clients[0].Conn)
	next := l.choose(arrived)
	for !next.socket.hasClosed() {
	}
	if nc, err := next.socket.open(); nc != nil || err != nil {
		t.Errorf("got %v and the error %v, want neither", nc, err)
	}
}
