package access

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

func newGuard(loaded chan struct{}, allow bool) *Guard {
	return New(Config{Authorizer: auth.Authorizer{SuperUsers: []string{"User:node"}, AllowIfNoACL: allow}, Image: metadata.Empty, Loaded: loaded, Log: zerolog.Nop()})
}

func succeed(_ context.Context, req *server.Request) server.Answer {
	return server.Answer{Response: req.Body.ResponseKind()}
}

func TestAPIWithoutARuleCannotBeServed(t *testing.T) {
	// Every API of a broker has a rule, so this uses the controller's rules.
	apis := newGuard(nil, false).Protect(protocol.ControllerListener, []server.API{server.Serve(kmsg.DescribeCluster, succeed), server.Serve(kmsg.ShareFetch, succeed)})
	cfg := server.Config{Kind: protocol.BrokerListener}
	if _, err := server.New(cfg, apis, zerolog.Nop()); err != nil {
		t.Errorf("without an authorizer: %v", err)
	}
	cfg.RequireAccessRules = true
	if _, err := server.New(cfg, apis, zerolog.Nop()); err == nil || !strings.Contains(err.Error(), "ShareFetch has no access rule") {
		t.Errorf("with an authorizer: %v", err)
	}
}

func TestRequestsWaitForTheACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loaded := make(chan struct{})
		g := newGuard(loaded, true)
		api := g.Protect(protocol.ControllerListener, []server.API{server.Serve(kmsg.DescribeQuorum, succeed)})[0]
		admitted := func(principal string) (request, raft bool) {
			conn := &server.Conn{Principal: principal}
			return api.Serve(t.Context(), &server.Request{Key: api.Key, Body: &kmsg.DescribeQuorumRequest{}, Conn: conn}).Close == nil, g.AdmitRaft(conn)
		}
		if request, raft := admitted("User:node"); !request || !raft {
			t.Error("a super user is refused")
		}
		if request, raft := admitted("User:alice"); request || raft {
			t.Error("another user is served")
		}
		time.AfterFunc(loadWait/2, func() { close(loaded) })
		if request, raft := admitted("User:alice"); !request || !raft {
			t.Error("a user is refused although the ACLs arrived in time")
		}
	})
}

func TestRestoreNeedsAlterOnTheCluster(t *testing.T) {
	for op, want := range map[kmsg.ACLOperation]bool{create: false, alterConfigs: false, alter: true, clusterAction: true} {
		loaded := make(chan struct{})
		close(loaded)
		// Without an ACL on the topic, everyone may do everything with it.
		img := imagetest.Delta(t, metadata.Empty(), &record.AccessControlEntry{
			ResourceType: int8(kmsg.ACLResourceTypeCluster), ResourceName: auth.ClusterName, PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
			Principal: "User:alice", Host: "*", Operation: int8(op), PermissionType: int8(kmsg.ACLPermissionTypeAllow),
		}).Apply(0, 0, 0)
		g := New(Config{Authorizer: auth.Authorizer{AllowIfNoACL: true}, Image: func() *metadata.Image { return img }, Loaded: loaded, Log: zerolog.Nop()})
		serve := func(body kmsg.Request) kmsg.Response {
			api := g.Protect(protocol.ControllerListener, []server.API{server.Serve(kmsg.Key(body.Key()), succeed)})[0]
			return api.Serve(t.Context(), &server.Request{Key: api.Key, Body: body, Conn: &server.Conn{Principal: "User:alice"}}).Response
		}
		var tags kmsg.Tags
		wire.Origin.Set(&tags, nil)
		begun := serve(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", UnknownTags: tags}}})
		advanced := serve(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", UnknownTags: tags},
		}})
		if (len(begun.(*kmsg.CreateTopicsResponse).Topics) == 0) != want || (len(advanced.(*kmsg.IncrementalAlterConfigsResponse).Resources) == 0) != want {
			t.Errorf("with %s, the refusals are %+v and %+v", op, begun, advanced)
		}
	}
}

// FuzzRules checks that no request makes a rule panic, and that every response can be encoded.
func FuzzRules(f *testing.F) {
	for kind, byKey := range rules {
		for key := range byKey {
			req := key.Request()
			req.SetVersion(req.MaxVersion())
			f.Add(kind == protocol.ControllerListener, key.Int16(), req.MaxVersion(), req.AppendTo(nil))
		}
	}
	loaded := make(chan struct{})
	close(loaded)
	f.Fuzz(func(t *testing.T, controller bool, key, version int16, body []byte) {
		kind := protocol.BrokerListener
		if controller {
			kind = protocol.ControllerListener
		}
		info, _ := protocol.API(key)
		r := rules[kind][kmsg.Key(key)]
		if r == nil || version < info.Min || version > info.Max {
			return
		}
		for _, allow := range []bool{false, true} {
			req := &server.Request{Key: key, Version: version, Body: kmsg.RequestForKey(key), Conn: &server.Conn{Principal: "User:alice"}}
			if req.Body.SetVersion(version); req.Body.ReadFrom(body) != nil {
				return
			}
			a := newGuard(loaded, allow).enforce(r)(t.Context(), req, succeed)
			if a.Close == nil && req.Body.ResponseKind().ReadFrom(a.Response.AppendTo(nil)) != nil {
				t.Errorf("%s v%d: the response cannot be decoded", info.Name, version)
			}
		}
	})
}

func TestProduceToAnUnknownTopicIDCountsAsARefusedBatch(t *testing.T) {
	loaded := make(chan struct{})
	close(loaded)
	api := newGuard(loaded, true).Protect(protocol.BrokerListener, []server.API{server.Serve(kmsg.Produce, succeed)})[0]
	conn := &server.Conn{Principal: "User:alice"}
	batchAt := func(sequence int32) []byte {
		builder := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: 7, BaseSequence: sequence}})
		builder.Append(batch.Record{Value: []byte("value")})
		records, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		return records
	}
	topic := kmsg.ProduceRequestTopic{TopicID: [16]byte{1}, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batchAt(0)}}}
	body := &kmsg.ProduceRequest{Version: 13, Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}

	api.Serve(t.Context(), &server.Request{Key: api.Key, Body: body, Conn: conn})
	if !conn.FollowsRefusedBatch(server.ProducedBatch{TopicID: topic.TopicID, Records: batchAt(1)}) {
		t.Error("the connection does not record the refusal")
	}
}
