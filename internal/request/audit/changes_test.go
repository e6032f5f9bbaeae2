package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

var ordersID = protocol.UUID{1}

// watched is a log on a cluster with the topic orders.
type watched struct {
	t    *testing.T
	log  *Log
	path string
	// The client has this principal, and all permissions unless they are set.
	principal   string
	permissions server.Permissions
}

func newWatched(t *testing.T) watched {
	delta := imagetest.Delta(t, metadata.Empty(), &record.Topic{Name: "orders", TopicID: ordersID})
	img, path := delta.Apply(0, 0, 0), filepath.Join(t.TempDir(), "audit")
	log := open(t, Config{Path: path, MaxBytes: 1 << 30, Image: func() *metadata.Image { return img }}, zerolog.Nop())
	return watched{t: t, log: log, path: path}
}

// serve passes a request to a handler that returns resp, or an empty response for nil.
func (w watched) serve(kind protocol.ListenerKind, clientID string, req kmsg.Request, resp kmsg.Response) {
	api := server.Serve(kmsg.Key(req.Key()), func(context.Context, *server.Request) server.Answer {
		return server.Answer{Response: cmp.Or(resp, req.ResponseKind())}
	})
	request := &server.Request{Key: api.Key, Body: req, ClientID: clientID, Conn: &server.Conn{Principal: w.principal}, Permissions: w.permissions}
	w.log.Watch(kind, []server.API{api})[0].Handle(w.t.Context(), request)
}

// summary returns the resources, details and errors of all events.
func (w watched) summary() string {
	text, err := os.ReadFile(w.path)
	if err != nil {
		w.t.Fatal(err)
	}
	var all []string
	for line := range bytes.Lines(text) {
		var e struct{ Resources, Details, Errors []string }
		if err := json.Unmarshal(line, &e); err != nil {
			w.t.Fatal(err)
		}
		all = slices.Concat(all, e.Resources, e.Details, e.Errors)
	}
	return strings.Join(all, " | ")
}

// parse fills a message from JSON, which is much shorter than kmsg's literals.
func parse[M any](text string) *M {
	message := new(M)
	if err := json.Unmarshal([]byte(text), message); err != nil {
		panic(err)
	}
	return message
}

func tagged(tag wire.Tag, value string) (tags kmsg.Tags) {
	tag.Set(&tags, []byte(value))
	return tags
}

func commit(generation int32, tags kmsg.Tags) kmsg.Request {
	req := parse[kmsg.OffsetCommitRequest](`{"group":"g","topics":[{"topicID":[1],"partitions":[{"offset":7,"metadata":"secret"}]}]}`)
	req.Generation, req.UnknownTags = generation, tags
	return req
}

type eventCase struct {
	req  kmsg.Request
	resp kmsg.Response
	want string
}

func checkEvents(t *testing.T, kind protocol.ListenerKind, cases map[string]eventCase) {
	for name, c := range cases {
		w := newWatched(t)
		w.serve(kind, "tool", c.req, c.resp)
		if got := w.summary(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBrokerRecordsOperatorsButNotApplications(t *testing.T) {
	abort := parse[kmsg.WriteTxnMarkersRequest](`{"markers":[{"producerID":9,"topics":[{"topic":"orders","partitions":[2]}]}]}`)
	fence := &kmsg.InitProducerIDRequest{TransactionalID: new("pay"), ProducerID: -1}
	configure := parse[kmsg.IncrementalAlterConfigsRequest](`{"resources":[{"resourceType":"BROKER","configs":[{"name":"k"}]}]}`)
	checkEvents(t, protocol.BrokerListener, map[string]eventCase{
		"reset of offsets":   {req: commit(-1, kmsg.Tags{}), want: "g: orders | orders-0 to 7"},
		"commit of a member": {req: commit(3, kmsg.Tags{})},
		"commit of a mirror": {req: commit(-1, tagged(wire.Mirror, ""))},
		"removed members": {
			req: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{
				{InstanceID: new("static")}, {MemberID: "dynamic", Reason: new(removedByAdmin)}, {MemberID: "leaving"},
			}},
			want: "g: member static | g: member dynamic",
		},
		"reset of a share group": {
			req:  parse[kmsg.AlterShareGroupOffsetsRequest](`{"groupID":"s","topics":[{"topic":"orders","partitions":[{"startOffset":4}]}]}`),
			resp: &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: int16(protocol.ErrNonEmptyGroup)},
			want: "s: orders | orders-0 to 4 | NON_EMPTY_GROUP",
		},
		"deleted offsets of a share group": {
			req:  parse[kmsg.DeleteShareGroupOffsetsRequest](`{"groupID":"s","topics":[{"topic":"orders"}]}`),
			want: "s: orders",
		},
		"deleted offsets": {
			req:  parse[kmsg.OffsetDeleteRequest](`{"group":"g","topics":[{"topic":"t","partitions":[{"partition":1}]}]}`),
			want: "g: t | t-1",
		},
		"deletion of all records": {
			req:  parse[kmsg.DeleteRecordsRequest](`{"topics":[{"topic":"t","partitions":[{"offset":-1}]}]}`),
			resp: parse[kmsg.DeleteRecordsResponse](`{"topics":[{"topic":"t","partitions":[{"lowWatermark":5}]}]}`),
			want: "t-0 before -1 | t-0 starts at 5",
		},
		"abort by a marker":       {req: abort, want: "orders-2 abort the transaction of producer 9"},
		"marker of a coordinator": {req: &kmsg.WriteTxnMarkersRequest{Markers: abort.Markers, UnknownTags: tagged(wire.Marker, "")}},
		"start of a producer":     {req: fence},
		"abort by fencing": {
			req:  fence,
			resp: &kmsg.InitProducerIDResponse{ErrorCode: int16(protocol.ErrConcurrentTransactions)},
			want: "abort the transaction of pay | CONCURRENT_TRANSACTIONS",
		},
		"forwarded config": {req: configure},
		"refused config": {
			req:  configure,
			resp: refusal.Response(configure, int16(protocol.ErrInvalidConfig), new("secret")),
			want: "BROKER: | INVALID_CONFIG",
		},
	})
}

func TestReleaseIsRecordedWithItsOutcome(t *testing.T) {
	release := func(req, resp, want string) eventCase {
		return eventCase{
			&kmsg.AlterReplicaLogDirsRequest{UnknownTags: tagged(wire.LogReport, req)},
			&kmsg.AlterReplicaLogDirsResponse{UnknownTags: tagged(wire.LogReport, resp)},
			want,
		}
	}
	checkEvents(t, protocol.BrokerListener, map[string]eventCase{
		"released": release(`{"paths":["/p"]}`, `{"losses":[{"topic":"orders","to":2,"reason":"why"}]}`,
			"acknowledge loss /p | orders-0 has lost offsets 0 to 1: why"),
		"unknown": release(`{"paths":["/p"]}`, `{}`, "acknowledge loss /p | 1 of 1 losses were not found"),
		"failed":  release(`{"paths":["/p"]}`, `{"error":"read-only"}`, "acknowledge loss /p | read-only"),
		"invalid": release(`{`, `{"error":"invalid"}`, "giving up records | invalid"),
		"failed discard": release(`{"discard":{"topic":"orders","ranges":[{"to":2}]}}`, `{"error":"read-only"}`,
			"orders-0 discard damaged offsets 0 to 1 | read-only"),
	})
}

func TestControllerRecordsWhatQualifiesAChange(t *testing.T) {
	id := ordersID.String()
	origin := tagged(wire.Origin, metadata.Origin{Store: ordersID, Topic: ordersID, Point: "p", State: metadata.RestoreCopying}.String())
	restore := fmt.Sprintf("orders restore copying, from topic id %s in point p of store %[1]s", id)
	create := func(tags kmsg.Tags) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "orders", UnknownTags: tags}}}
	}
	alter := func(tags kmsg.Tags, configs ...kmsg.IncrementalAlterConfigsRequestResourceConfig) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders", Configs: configs, UnknownTags: tags},
		}}
	}
	elect := parse[kmsg.ElectLeadersRequest](`{"topics":[{"topic":"orders","partitions":[1]}]}`)
	logreport.Choose(elect, 3)
	reassign := parse[kmsg.AlterPartitionAssignmentsRequest](`{"topics":[{"topic":"t","partitions":[{},{"partition":1},{"partition":2,"replicas":[4,5]}]}]}`)
	reassign.Topics[0].Partitions[0].UnknownTags = tagged(wire.Balancer, `{"action":"replace","reason":"repair","from":1,"to":2}`)
	quota := parse[kmsg.AlterClientQuotasRequest](`{"entries":[{"entity":[{"type":"user","name":"u"}],"ops":[{"key":"k"}]}]}`)
	quota.Entries[0].UnknownTags = tagged(wire.Restored, "")
	user := parse[kmsg.AlterUserSCRAMCredentialsRequest](`{"upsertions":[{"name":"u"}]}`)
	user.Upsertions[0].UnknownTags = tagged(wire.ScramKeys, "secret")

	checkEvents(t, protocol.ControllerListener, map[string]eventCase{
		"restored topic":    {req: create(origin), want: "orders | " + restore},
		"step of a restore": {req: alter(origin), want: "TOPIC:orders restore | " + restore},
		"restored quota":    {req: quota, want: "user:u | user:u from a backup | user:u SET k"},
		"restored user":     {req: user, want: "set u | u from a backup"},
		"mirrored topic":    {req: create(tagged(wire.Mirror, `{"mirror":"old"}`)), want: "orders | orders for mirror old"},
		"chosen leader":     {req: elect, want: "orders | election of broker 3 | orders partitions [1]"},
		"unclean election":  {req: &kmsg.ElectLeadersRequest{ElectionType: 1}, want: "* | unclean election"},
		"reassignments":     {req: reassign, want: "t | t-0 balancer (repair): replace 1 with 2 | t-1 cancel | t-2 to [4 5]"},
		"validation":        {req: parse[kmsg.CreateTopicsRequest](`{"topics":[{"topic":"t"}],"validateOnly":true}`)},
		"failover": {
			req:  alter(tagged(wire.Mirror, `{"topicChanges":[{"id":"`+id+`","failingOver":true}]}`)),
			want: fmt.Sprintf("MIRROR:orders topic id %s updated | id %[1]s is orders | orders failover", id),
		},
		"deletion by ID": {
			req:  parse[kmsg.DeleteTopicsRequest](`{"topics":[{"topicID":[1]}]}`),
			want: fmt.Sprintf("id %s | id %[1]s is orders", id),
		},
		"config": {
			req:  alter(kmsg.Tags{}, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "k", Value: new("secret")}),
			want: "TOPIC:orders k | TOPIC:orders SET k",
		},
		"token": {
			req:  &kmsg.CreateDelegationTokenRequest{},
			resp: &kmsg.CreateDelegationTokenResponse{TokenID: "T", HMAC: []byte("secret")},
			want: "token of the principal | id T",
		},
	})
}

func TestConsumerWithoutMembershipNeitherFloodsTheLogNorHidesAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		send := func(clientID string) { w.serve(protocol.BrokerListener, clientID, commit(-1, kmsg.Tags{}), nil) }
		for range repeatBurst + 50 {
			send("consumer")
		}
		send("tool")
		time.Sleep(2 * repeatInterval)
		send("consumer")
		later := lines(t, w.path)[repeatBurst:]
		if len(later) != 2 || !strings.Contains(later[0], `"tool"`) || !strings.Contains(later[1], `"repeats":50`) || w.log.Lost() != 0 {
			t.Errorf("%d events are lost, and after the burst there are %q", w.log.Lost(), later)
		}
	})
}

func TestRepeatsHideNeitherAToolNorAnotherTopic(t *testing.T) {
	w := newWatched(t)
	for range 2 * repeatBurst {
		for _, clientID := range []string{wire.CommandClientID, "adminclient-1", "consumer"} {
			w.serve(protocol.BrokerListener, clientID, commit(-1, kmsg.Tags{}), nil)
		}
	}
	both := parse[kmsg.OffsetCommitRequest](`{"group":"g","generation":-1,"topics":[{"topic":"orders"},{"topic":"refunds"}]}`)
	w.serve(protocol.BrokerListener, "consumer", both, nil)
	if got, want := len(lines(t, w.path)), 5*repeatBurst+1; got != want {
		t.Errorf("got %d events, want %d", got, want)
	}
}

func TestApplicationUsesUpOnlyItsOwnBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		member := kmsg.LeaveGroupRequestMember{InstanceID: new(strings.Repeat("i", maxText))}
		leave := &kmsg.LeaveGroupRequest{Members: slices.Repeat([]kmsg.LeaveGroupRequestMember{member}, maxItems)}
		const requests = 2 * principalBurstBytes / (maxText * maxItems)
		w.principal = "User:application"
		for i := range requests {
			w.serve(protocol.BrokerListener, strconv.Itoa(i), leave, nil)
		}
		w.principal = "User:operator"
		w.serve(protocol.BrokerListener, "", leave, nil)
		written := lines(t, w.path)
		if len(written) > requests/2+1 || len(written)+int(w.log.Lost()) != requests+1 {
			t.Errorf("of %d events, %d are written and %d are counted as lost", requests+1, len(written), w.log.Lost())
		}
		if !strings.Contains(written[len(written)-1], w.principal) {
			t.Error("the operator's change is missing")
		}
	})
}

// onlyAlter are the permissions of an operator.
type onlyAlter struct{ server.Permissions }

func (onlyAlter) Allows(op kmsg.ACLOperation, _ kmsg.ACLResourceType, _ string) bool {
	return op == kmsg.ACLOperationAlter
}

func TestOperatorCannotPassForACoordinator(t *testing.T) {
	w := newWatched(t)
	w.permissions = onlyAlter{}
	req := parse[kmsg.WriteTxnMarkersRequest](`{"markers":[{"producerID":9,"committed":true,"topics":[{"topic":"t","partitions":[2]}]}]}`)
	req.UnknownTags = tagged(wire.Marker, "")
	w.serve(protocol.BrokerListener, "", req, nil)
	if got := w.summary(); got != "t-2 commit the transaction of producer 9" {
		t.Errorf("got %q", got)
	}
}
