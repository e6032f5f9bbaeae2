package admin

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

// clientOfCluster returns a client whose seed lists some brokers.
func clientOfCluster(t *testing.T, brokers ...kmsg.DescribeClusterResponseBroker) *Client {
	t.Helper()
	versions := server.Serve(kmsg.ApiVersions, func(_ context.Context, req *server.Request) server.Answer {
		keys := []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeCluster.Int16(), MaxVersion: 2}}
		return server.Answer{Response: &kmsg.ApiVersionsResponse{Version: req.Version, ApiKeys: keys}}
	})
	describe := server.Serve(kmsg.DescribeCluster, func(_ context.Context, req *server.Request) server.Answer {
		return server.Answer{Response: &kmsg.DescribeClusterResponse{Version: req.Version, Brokers: brokers}}
	})
	saslHandshake := server.Serve(kmsg.SASLHandshake, func(_ context.Context, req *server.Request) server.Answer {
		return server.Answer{Response: req.Body.ResponseKind()}
	})
	seed, err := server.New(server.Config{Listener: "PLAINTEXT"}, []server.API{versions, describe, saslHandshake}, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	listener, served := listenOnLoopback(t), make(chan error)
	go func() { served <- seed.Serve(t.Context(), listener) }()
	t.Cleanup(func() { <-served })

	c, err := New(Config{Servers: []string{listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.responded(listener.Addr().String())
	return c
}

func TestAddressIsFencedIfAllItsBrokersAre(t *testing.T) {
	c := clientOfCluster(t,
		kmsg.DescribeClusterResponseBroker{NodeID: 1, Host: "running", Port: 1},
		kmsg.DescribeClusterResponseBroker{NodeID: 2, Host: "fenced", Port: 1, IsFenced: true},
		kmsg.DescribeClusterResponseBroker{NodeID: 3, Host: "replaced", Port: 1, IsFenced: true},
		kmsg.DescribeClusterResponseBroker{NodeID: 4, Host: "replaced", Port: 1},
	)
	for address, want := range map[string]bool{"running:1": false, "fenced:1": true, "replaced:1": false, "unlisted:1": false} {
		if got := c.isFenced(t.Context(), address); got != want {
			t.Errorf("%s: fenced %t, want %t", address, got, want)
		}
	}
}

func TestFirstReadFromAFencedBrokerEnds(t *testing.T) {
	t.Parallel()
	frozen := listenOnLoopback(t).Addr().(*net.TCPAddr)
	c := clientOfCluster(t, kmsg.DescribeClusterResponseBroker{Host: "127.0.0.1", Port: int32(frozen.Port), IsFenced: true})
	conn, err := c.dialBroker(t.Context(), "tcp", frozen.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	_, err = conn.Read(make([]byte, 1))
	if want := (fencedBrokerError{frozen.String()}); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}
