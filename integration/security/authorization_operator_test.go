//go:build integration

package security

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

func TestExplainNamesTheDecidingRule(t *testing.T) {
	t.Parallel()
	w := startACLNode(t, nil)
	w.grant("allow alice write topic orders", "deny * write topic ord~", "allow alice read topic orders 192.0.2.0/24", "allow bob read group \x1b[2J~")
	common := []string{"acl", "explain", "--bootstrap-server", w.node.Address, "--command-config", w.security.CommandConfig("admin", harness.Password("admin"))}
	for args, want := range map[string]string{
		"User:alice write topic:orders":                       "DENIED: User:alice WRITE on TOPIC:orders\nRule: ACL DENY User:* WRITE on TOPIC:PREFIXED:ord from *\n",
		"User:alice describe topic:orders":                    "Rule: ACL ALLOW User:alice WRITE on TOPIC:LITERAL:orders from *\n",
		"User:alice read topic:orders":                        "(use --host)\n",
		"User:alice read topic:orders --host 192.0.2.7":       "ALLOWED: User:alice READ on TOPIC:orders\n",
		"User:bob read topic:other":                           "Rule: the resource has no ACLs, and allow.everyone.if.no.acl.found is false\n",
		"User:admin alter cluster":                            "(use --config)\n",
		"User:admin alter cluster -c " + w.node.Config():      "ALLOWED: User:admin ALTER on CLUSTER:kafka-cluster\nRule: the principal is in super.users\n",
		"User:bob read group:\x1b[2Jx":                        "ALLOWED",
		"User:bob cluster-action cluster --json":              `{"allowed":false,"principal":"User:bob","operation":"CLUSTER_ACTION"`,
		"User:alice write transactional-id:payments:1 --json": `"resource":"TRANSACTIONAL_ID:payments:1"`,
	} {
		out, stderr, ok := harness.Run(t, append(slices.Clip(common), strings.Fields(args)...)...)
		if !strings.Contains(out, want) || ok != strings.HasPrefix(out, "ALLOWED") || strings.Contains(out, "\x1b") {
			t.Errorf("%q: success %t, output %q %q; want %q", args, ok, out, stderr, want)
		}
	}
	common[len(common)-1] = w.security.CommandConfig("bob", harness.Password("bob"))
	if _, stderr, ok := harness.Run(t, append(common, "User:bob", "read", "cluster")...); ok || !strings.Contains(stderr, "takes Describe on the cluster") {
		t.Errorf("without the right to read ACLs: %s", stderr)
	}
}

// auditEvent is a line of the audit log.
type auditEvent struct {
	Event, Principal, User, Address, API, Operation, Resource string
	Resources, Errors                                         []string
}

func TestChangesAreAttributed(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	w := startACLNode(t, nil, "klamm.audit.log="+path, "delegation.token.secret.key=secret")
	w.grant("allow alice all topic orders", "allow alice alterconfigs cluster kafka-cluster")
	alice := w.connect("alice", false)
	for range 2 {
		askOn[kmsg.Response](w, alice, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{requests.Topic("orders", 1, 1), requests.Topic("forged\n{}", 1, 1)}})
	}
	askOn[kmsg.Response](w, alice, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{harness.Quota("client-id=app", "producer_byte_rate=1000")}})
	askOn[kmsg.Response](w, alice, &kmsg.CreateDelegationTokenRequest{})
	askOn[kmsg.Response](w, alice, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}}}})
	if _, err := w.dial(w.node.Address, w.security.Login("bob", "wrong-S3cret")); err == nil {
		t.Fatal("a wrong password is accepted")
	}
	w.node.Stop()

	for object, want := range map[string]string{
		"topic orders": "CreateTopics by User:alice from 127.0.0.1", "acl": "CreateAcls by User:admin from 127.0.0.1",
		"quota": "AlterClientQuotas by User:alice from 127.0.0.1", "token": "CreateDelegationToken by User:alice from 127.0.0.1",
		"feature metadata.version": "Bootstrap records", "controller 1": "ControllerRegistration",
	} {
		if out := harness.MustRun(t, append([]string{"metadata", "history", w.node.Data()}, strings.Fields(object)...)...); !strings.Contains(out, want) {
			t.Errorf("the history of %s lacks %q:\n%s", object, want, out)
		}
	}
	text := check.ReadFile(t, path)
	var events []string
	for line := range strings.Lines(string(text)) {
		var e auditEvent
		check.NoError(t, json.Unmarshal([]byte(line), &e))
		parts := slices.Concat([]string{e.Event, e.Principal, e.User, e.Address, e.API, e.Operation, e.Resource}, e.Resources, e.Errors)
		events = append(events, strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " "))
	}
	for _, want := range []string{
		"login User:alice 127.0.0.1",
		"login_failed bob 127.0.0.1",
		"denial User:alice 127.0.0.1 CreateTopics CREATE forged\n{}",
		"change User:admin 127.0.0.1 CreateACLs ALLOW User:alice ALL on TOPIC:LITERAL:orders from * ALLOW User:alice ALTER_CONFIGS on CLUSTER:LITERAL:kafka-cluster from *",
		"change User:alice 127.0.0.1 CreateTopics orders",
		"change User:alice 127.0.0.1 CreateTopics orders TOPIC_ALREADY_EXISTS",
		"change User:alice 127.0.0.1 AlterClientQuotas client-id:app",
		"change User:alice 127.0.0.1 DeleteRecords orders-0 before 0",
	} {
		if !slices.Contains(events, want) {
			t.Errorf("the audit log lacks %q:\n%s", want, strings.Join(events, "\n"))
		}
	}
	if strings.Contains(string(text), "S3cret") {
		t.Error("the audit log has a password")
	}
}

// A broker vouches for the principal and the address in an Envelope, and the ACLs of both apply.
func TestEnvelopeIsAuthorizedAsItsClient(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, nodelog.DeniedNodeRequest)
	w := startACLNode(t, nil)
	w.grant("allow bob clusteraction cluster kafka-cluster", "allow alice create topic t 192.0.2.7")
	for _, test := range []struct {
		sender, client string
		host           []byte
		want           protocol.Error
	}{
		{"bob", "alice", []byte{192, 0, 2, 7}, protocol.None},
		{"bob", "alice", []byte{192, 0, 2, 8}, protocol.ErrTopicAuthorizationFailed},
		{"admin", "bob", []byte{192, 0, 2, 7}, protocol.ErrTopicAuthorizationFailed},
		{"alice", "admin", []byte{127, 0, 0, 1}, protocol.ErrClusterAuthorizationFailed},
	} {
		inner := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 30_000, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{requests.Topic("t", 1, 1)}}
		resp := askOn[*kmsg.EnvelopeResponse](w, w.connect(test.sender, true), &kmsg.EnvelopeRequest{
			RequestData:      kmsg.NewRequestFormatter().AppendRequest(nil, inner, 1)[4:],
			RequestPrincipal: (&kmsg.DefaultPrincipalData{Type: "User", Name: test.client}).AppendTo(nil), ClientHostAddress: test.host,
		})
		code := resp.ErrorCode
		if code == 0 {
			created := kmsg.CreateTopicsResponse{Version: 4}
			check.NoError(t, created.ReadFrom(resp.ResponseData[4:]))
			code = created.Topics[0].ErrorCode
		}
		if protocol.Error(code) != test.want {
			t.Errorf("%+v: %v", test, protocol.Error(code))
		}
	}
}

// With allow.everyone.if.no.acl.found, a controller that decided on its stale log would serve anybody.
func TestOnlySuperUsersAreServedBeforeTheACLsAreLoaded(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	c := s.StartCluster(3, append(slices.Clip(harness.Authorizer), "allow.everyone.if.no.acl.found=true")...)
	w := &aclNode{World: harness.NewWorld(t, c, s.Options("admin")...), security: s, node: c.Nodes[0]}
	late := c.Nodes[2]
	late.Kill()
	w.Await("the fencing of the killed broker", func() bool {
		return len(harness.AskAt[*kmsg.MetadataResponse](w.World, 1, &kmsg.MetadataRequest{}).Brokers) == 2
	})
	w.grant("deny alice all cluster kafka-cluster")
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	late.Launch()
	var admin *client.Conn
	w.Await("the controller listener", func() bool {
		admin, _ = w.dial(late.Controller, s.Login("admin", harness.Password("admin")))
		return admin != nil
	})
	if resp := askOn[*kmsg.DescribeACLsResponse](w, admin, aclsOf("User:alice")); resp.ErrorCode != 0 || len(resp.Resources) != 0 {
		t.Fatalf("a super user does not get the stale ACLs: %+v", resp)
	}
	w.node = late
	if resp, err := w.connect("alice", true).Request(w.Within(), aclsOf("User:alice")); err == nil {
		t.Fatalf("served before the ACLs were loaded: %+v", resp)
	}
	c.Nodes[0].Launch()
	w.Await("a response", func() bool {
		resp, err := w.connect("alice", true).Request(w.Within(), aclsOf("User:alice"))
		if err == nil && protocol.Error(resp.(*kmsg.DescribeACLsResponse).ErrorCode) != protocol.ErrClusterAuthorizationFailed {
			t.Fatalf("not denied: %+v", resp)
		}
		return err == nil
	})
}

// Brokers repair replicas with these requests, and may have no right but ClusterAction.
func TestClusterActionReadsAnyReplica(t *testing.T) {
	t.Parallel()
	w := startACLNode(t, nil)
	topic := w.topic("t")
	w.grant("allow bob clusteraction cluster kafka-cluster", "allow alice describe topic t")
	bob := w.connect("bob", false)
	if p := askOn[*kmsg.FetchResponse](w, bob, fetch(topic, -2)).Topics[0].Partitions[0]; p.ErrorCode != 0 || len(p.RecordBatches) < batch.HeaderSize {
		t.Errorf("fetch: %+v", p)
	}
	const compactionTag = 10_000
	for conn, reports := range map[*client.Conn]int{bob: 1, w.connect("alice", false): 0} {
		p := kmsg.ListOffsetsRequestTopicPartition{CurrentLeaderEpoch: -1, Timestamp: -1}
		p.UnknownTags.Set(compactionTag, make([]byte, 28))
		req := &kmsg.ListOffsetsRequest{ReplicaID: -2, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}}
		if got := askOn[*kmsg.ListOffsetsResponse](w, conn, req).Topics[0].Partitions[0]; got.Offset != 1 || got.UnknownTags.Len() != reports {
			t.Errorf("%+v; want %d compaction reports", got, reports)
		}
	}
}

func TestAllowingEveryoneMakesNoClientANode(t *testing.T) {
	t.Parallel()
	w := startACLNode(t, nil, "allow.everyone.if.no.acl.found=true")
	w.topic("t")
	w.grant("allow alice describe topic t")
	req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}}
	got := askOn[*kmsg.ListOffsetsResponse](w, w.connect("bob", false), req).Topics[0].Partitions[0]
	if protocol.Error(got.ErrorCode) != protocol.ErrTopicAuthorizationFailed {
		t.Errorf("%+v", got)
	}
}
