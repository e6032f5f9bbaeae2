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

func TestFailedReadOfConfigsKeepsTheSource(t *testing.T) {
	c := clientOfAClosedPort(t)
	listed := c.noteSource(listedBroker{c, 7})
	for _, reader := range []kmsg.Requestor{&configReader{c: c}, listedBroker{c, 8}} {
		if _, err := describeConfigs(t.Context(), reader, []ConfigResource{TopicResource("t")}); err == nil {
			t.Fatal("a request to a closed port succeeded")
		}
		if source := *c.source.Load(); source != listed {
			t.Errorf("after a read from a %T, the source is %#v, want the listed broker", reader, source)
		}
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
