package access

import (
	"reflect"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

func TestMirrorsNeedOnlyPermissionsOnTheCluster(t *testing.T) {
	var tags kmsg.Tags
	wire.Mirror.Set(&tags, nil)
	for _, tt := range []struct {
		ops     []kmsg.ACLOperation
		changes bool
	}{
		{[]kmsg.ACLOperation{clusterAction}, true},
		{[]kmsg.ACLOperation{alter, alterConfigs}, true},
		{[]kmsg.ACLOperation{alter, create}, false},
		{[]kmsg.ACLOperation{alterConfigs, create}, false},
	} {
		records := []record.Record{&record.FeatureLevel{Name: mirrorstate.Feature, Level: 1}}
		for i, op := range tt.ops {
			records = append(records, &record.AccessControlEntry{
				ACLID:        protocol.UUID{byte(i + 1)},
				ResourceType: int8(kmsg.ACLResourceTypeCluster), ResourceName: auth.ClusterName, PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
				Principal: "User:alice", Host: "*", Operation: int8(op), PermissionType: int8(kmsg.ACLPermissionTypeAllow),
			})
		}
		loaded := make(chan struct{})
		close(loaded)
		img := imagetest.Delta(t, metadata.Empty(), records...).Apply(0, 0, 0)
		expect := func(want, allowIfNoACL bool, kind protocol.ListenerKind, body kmsg.Request) {
			t.Helper()
			g := New(Config{Authorizer: auth.Authorizer{AllowIfNoACL: allowIfNoACL}, Image: func() *metadata.Image { return img }, Loaded: loaded, Log: zerolog.Nop()})
			api := g.Protect(kind, []server.API{server.Serve(kmsg.Key(body.Key()), succeed)})[0]
			empty := body.ResponseKind()
			resp := api.Serve(t.Context(), &server.Request{Key: api.Key, Body: body, Conn: &server.Conn{Principal: "User:alice"}}).Response
			if reflect.DeepEqual(resp, empty) != want {
				t.Errorf("with %v, the response is %+v", tt.ops, resp)
			}
		}
		// Those who are refused may do everything with the topic and the group, and the others nothing.
		for _, kind := range []protocol.ListenerKind{protocol.BrokerListener, protocol.ControllerListener} {
			expect(tt.changes, !tt.changes, kind, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "old", UnknownTags: tags},
			}})
		}
		expect(tt.changes, !tt.changes, protocol.ControllerListener, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", UnknownTags: tags}}})
		expect(tt.changes, !tt.changes, protocol.ControllerListener, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", UnknownTags: tags}}})
		expect(tt.changes, !tt.changes, protocol.BrokerListener, &kmsg.OffsetCommitRequest{
			Version: 8, Group: "g", UnknownTags: tags, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}},
		})
		expect(tt.changes, false, protocol.BrokerListener, &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}})
	}
}
