package admin

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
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

// listenAs serves a fake broker on a new port until the test ends.
func listenAs(t *testing.T, b *offsetsBroker, hangs bool) (port int32) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			go b.serve(conn, hangs)
		}
	}()
	return int32(ln.Addr().(*net.TCPAddr).Port)
}

// startMostlyFrozenCluster returns the address of the only broker that responds. It has the highest ID. The others
// are so many that franz-go almost always chooses one of them.
func startMostlyFrozenCluster(t *testing.T) string {
	const brokers = 100
	b, listening := new(offsetsBroker), make(chan struct{})
	defer close(listening)
	ports := map[bool]int32{}
	b.edit = func(req kmsg.Request, resp kmsg.Response) {
		<-listening
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			addAPIs(resp, kmsg.DescribeCluster, kmsg.DescribeConfigs, kmsg.DescribeClientQuotas,
				kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeDelegationToken)
		case *kmsg.MetadataResponse:
			resp.Brokers = nil
			for id := int32(1); id <= brokers; id++ {
				resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: "127.0.0.1", Port: ports[id == brokers]})
			}
		case *kmsg.DescribeClusterResponse:
			for id := int32(1); id <= brokers; id++ {
				resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: id, Host: "127.0.0.1", Port: ports[id == brokers]})
			}
		case *kmsg.DescribeDelegationTokenResponse:
			resp.TokenDetails = []kmsg.DescribeDelegationTokenResponseTokenDetail{{TokenID: "token"}}
		case *kmsg.DescribeConfigsResponse:
			r := req.(*kmsg.DescribeConfigsRequest).Resources[0]
			name := map[bool]string{true: minISRKey, false: "log.retention.ms"}[r.ResourceType == kmsg.ConfigResourceTypeTopic]
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, Configs: []describedConfig{{Name: name, Value: new("2")}},
			}}
		}
	}
	ports[true], ports[false] = listenAs(t, b, false), listenAs(t, b, true)
	return protocol.JoinAddress("127.0.0.1", ports[true])
}

func TestReadsDoNotWaitForAFrozenBroker(t *testing.T) {
	t.Parallel()
	address := startMostlyFrozenCluster(t)
	errorOf := func(_ any, err error) error { return err }
	expect := func(found bool) error { return map[bool]error{false: errors.New("the result is missing")}[found] }
	var reading sync.WaitGroup
	for name, read := range map[string]func(context.Context, *Client) error{
		"Quotas":       func(ctx context.Context, c *Client) error { return errorOf(c.Quotas(ctx)) },
		"QuotaOf":      func(ctx context.Context, c *Client) error { return errorOf(c.QuotaOf(ctx, QuotaEntity{"user": nil})) },
		"Credentials":  func(ctx context.Context, c *Client) error { return errorOf(c.Credentials(ctx)) },
		"Tokens":       func(ctx context.Context, c *Client) error { return errorOf(c.Tokens(ctx)) },
		"Token":        func(ctx context.Context, c *Client) error { return errorOf(c.Token(ctx, "token")) },
		"topicDefault": func(ctx context.Context, c *Client) error { return expect(c.topicDefault(ctx, "retention.ms") != nil) },
		"checkConfigNames": func(ctx context.Context, c *Client) error {
			return expect(c.checkConfigNames(ctx, ConfigResource{Type: kmsg.ConfigResourceTypeBroker}, ConfigChanges{"misspelt": nil}) != nil)
		},
		"NewTopicWarnings": func(ctx context.Context, c *Client) error {
			return expect(len(c.NewTopicWarnings(ctx, NewTopic{Name: "t", ReplicationFactor: 1})) > 0)
		},
	} {
		c, err := New(Config{Servers: []string{address}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		reading.Go(func() {
			// franz-go would give up on a frozen broker after 10 s.
			ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
			defer cancel()
			if _, err := call(ctx, c, func(ctx context.Context) (kmsg.Response, error) {
				return c.kgo.Request(ctx, metadataRequestWithoutTopics()) // franz-go learns of the brokers
			}); err != nil {
				t.Error(err)
			}
			if err := read(ctx, c); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	reading.Wait()
}
