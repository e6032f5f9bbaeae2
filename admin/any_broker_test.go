package admin

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func clientOfAClosedPort(t *testing.T) *Client {
	t.Helper()
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	c, err := New(Config{Servers: []string{closed.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestChoosingAReaderOfConfigsKeepsTheSource(t *testing.T) {
	c := clientOfAClosedPort(t)
	listed := c.noteSource(listedBroker{c, 7})
	c.configReader(t.Context())
	if source := *c.source.Load(); source != listed {
		t.Errorf("the source is a %T, want the listed broker", source)
	}
}

func TestTheBootstrapBrokerBecomesTheSourceWhenAListedBrokerFails(t *testing.T) {
	c := clientOfAClosedPort(t)
	if _, err := c.noteSource(listedBroker{c, 7}).Request(t.Context(), kmsg.NewPtrMetadataRequest()); err == nil {
		t.Fatal("a request to a closed port succeeded")
	}
	if source := *c.source.Load(); source != (bootstrapBroker{c}) {
		t.Errorf("the source is a %T, want the bootstrap broker", source)
	}
}
