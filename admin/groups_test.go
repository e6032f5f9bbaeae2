package admin

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// offsetsBroker is a fake broker whose only group has committed offsets for the topics a, b and c.
// A topic's name is the first byte of its ID, and also its committed offset.
type offsetsBroker struct {
	// beforeLookup runs before the response to a Metadata request for topic IDs.
	beforeLookup func()
	deleted      string // a topic that Metadata does not know
	// hangingPeer adds a second broker, which never responds.
	hangingPeer bool
	// edit, if set, may change each response before it is sent.
	edit func(kmsg.Request, kmsg.Response)
}

func (b *offsetsBroker) client(t *testing.T) *Client {
	cl, err := kgo.NewClient(kgo.MetadataMinAge(10*time.Millisecond), kgo.DisableClientMetrics(),
		kgo.Dialer(func(_ context.Context, _, address string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go b.serve(theirs, address == "127.0.0.1:2")
			return ours, nil
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return &Client{kgo: cl, adm: kadm.NewClient(cl)}
}

func (b *offsetsBroker) serve(conn net.Conn, isPeer bool) {
	defer conn.Close()
	for {
		var size int32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		request := make([]byte, size)
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}
		header, body, err := protocol.ParseRequestHeader(request)
		if err != nil {
			return
		}
		req := kmsg.RequestForKey(header.Key)
		req.SetVersion(header.Version)
		if req.ReadFrom(body) != nil {
			return
		}
		if isPeer {
			continue
		}
		frame := protocol.AppendResponseHeader(nil, header.Key, header.Version, header.CorrelationID)
		if _, err := conn.Write(kbin.AppendBytes(nil, b.respond(req).AppendTo(frame))); err != nil {
			return
		}
	}
}

func (b *offsetsBroker) respond(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range map[kmsg.Key]int16{kmsg.Metadata: 12, kmsg.FindCoordinator: 3, kmsg.OffsetFetch: 10, kmsg.ListGroups: 5} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.ListGroupsResponse:
		resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g"}}
	case *kmsg.FindCoordinatorResponse:
		resp.NodeID, resp.Host, resp.Port = 1, "127.0.0.1", 1
	case *kmsg.OffsetFetchResponse:
		group := kmsg.OffsetFetchResponseGroup{Group: "g"}
		for _, name := range []byte("abc") {
			group.Topics = append(group.Topics, kmsg.OffsetFetchResponseGroupTopic{
				TopicID: [16]byte{name}, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: int64(name)}},
			})
		}
		resp.Groups = append(resp.Groups, group)
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: 1}}
		if b.hangingPeer {
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: 2, Host: "127.0.0.1", Port: 2})
		}
		asked := req.(*kmsg.MetadataRequest).Topics
		if slices.ContainsFunc(asked, func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil }) && b.beforeLookup != nil {
			b.beforeLookup()
		}
		for _, t := range asked {
			topic := kmsg.MetadataResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			switch name := string(t.TopicID[:1]); {
			case t.Topic != nil:
				topic.TopicID[0] = (*t.Topic)[0]
			case name == b.deleted:
				topic.ErrorCode = kerr.UnknownTopicID.Code
			default:
				topic.Topic = &name
			}
			resp.Topics = append(resp.Topics, topic)
		}
	}
	if b.edit != nil {
		b.edit(req, resp)
	}
	return resp
}

// addAPIs adds the newest versions of some APIs to an ApiVersions response.
func addAPIs(resp *kmsg.ApiVersionsResponse, keys ...kmsg.Key) {
	for _, key := range keys {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: key.Request().MaxVersion()})
	}
}

func emptyGroup() *groupState {
	return &groupState{Group: &Group{GroupSummary: GroupSummary{ID: "g"}}, partitions: make(map[topicIndex]*GroupPartition)}
}

// franz-go looks up only the topic IDs that its cache lacks. A Metadata request of another
// operation prunes the other IDs meanwhile.
func TestGroupOffsetsKeepTheirTopicsWhileTheMetadataCacheIsPruned(t *testing.T) {
	for name, prunes := range map[string]int{"once": 1, "at each lookup": 100} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := new(offsetsBroker)
				c := b.client(t)
				describe := func(topics ...string) {
					req := kmsg.NewPtrMetadataRequest()
					for _, topic := range topics {
						req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
					}
					if _, err := req.RequestWith(t.Context(), c.kgo); err != nil {
						t.Error(err)
					}
				}
				describe("a", "b")
				b.beforeLookup = func() {
					if prunes--; prunes >= 0 {
						time.Sleep(20 * time.Millisecond) // the cached topics expire
						describe("other")
					}
				}
				g := emptyGroup()
				if err := c.fetchOffsets(t.Context(), g); err != nil {
					t.Error(err)
				}
				for _, name := range "abc" {
					if got := g.partition(string(name), 0).Offset; got != int64(name) {
						t.Errorf("topic %c has offset %d, want %d", name, got, name)
					}
				}
			})
		})
	}
}

func TestGroupOffsetsOmitATopicThatIsDeletedAfterTheFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g := (&offsetsBroker{deleted: "b"}).client(t), emptyGroup()
		if err := c.fetchOffsets(t.Context(), g); !errors.Is(err, kerr.UnknownTopicID) {
			t.Errorf("got %v, want UNKNOWN_TOPIC_ID", err)
		}
		if len(g.partitions) != 2 || g.partition("a", 0).Offset != 'a' || g.partition("c", 0).Offset != 'c' {
			t.Errorf("got %v, want the offsets of a and c", g.partitions)
		}
	})
}

func TestHangingBrokerLeavesTimeToDescribeTheGroupsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&offsetsBroker{hangingPeer: true}).client(t)
		c.cfg.Timeout = DefaultTimeout
		ctx, cancel := context.WithTimeout(t.Context(), c.cfg.Timeout)
		defer cancel()
		found, missing := c.findGroups(ctx, []string{"g"})
		if len(found) != 1 || ctx.Err() != nil {
			t.Errorf("found %v with the errors %v, and the context has the error %v", found, missing, ctx.Err())
		}
	})
}
