//go:build integration

package security

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// transcript collects the responses that a test compares with Kafka's.
type transcript struct {
	*aclNode
	lines []string
}

func (s *transcript) note(title string, conn *client.Conn, req kmsg.Request) kmsg.Response {
	resp, err := conn.Request(s.Within(), req)
	s.lines = append(s.lines, title+": "+describe(resp, err))
	return resp
}

func (w *aclNode) topic(name string) target {
	w.CreateOn(name, []int32{1})
	w.Produce(name, "first")
	return target{name, harness.Ask[*kmsg.MetadataResponse](w.World, harness.MetadataRequest(name)).Topics[0].TopicID}
}

func metadataOf(topic string, autoCreate bool) *kmsg.MetadataRequest {
	req := harness.MetadataRequest(topic)
	req.IncludeTopicAuthorizedOperations, req.AllowAutoTopicCreation = true, autoCreate
	return req
}

func TestRecordedRules(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil)}
	alice, bob, admin := s.connect("alice", false), s.connect("bob", false), s.connect("admin", false)
	rules := []struct {
		topic string
		acls  []string
	}{
		{"foobar", []string{"allow alice read topic f~", "allow bob read topic fa~", "allow bob read topic fb~", "allow bob read topic foobaz~"}},
		{"long-prefix", []string{"allow alice all topic l~", "deny alice write topic long-~", "allow alice read topic long-prefix-longer~"}},
		{"everybody", []string{"allow * read topic everybody"}},
		{"nobody", []string{"allow alice all topic nobody", "deny * all topic nobody"}},
		{"no-describe", []string{"allow alice read topic no-describe", "deny alice describe topic no-describe"}},
		{"no-read", []string{"allow alice read topic no-read", "deny alice read topic no-read"}},
		{"configs", []string{"allow alice alterconfigs topic configs", "allow alice create topic configs", "allow alice delete topic configs"}},
		{"address", []string{"allow alice read topic address 127.0.0.1", "allow alice write topic address 127.0.0.2"}},
		{"name", []string{"allow alice read topic name localhost"}},
		{"subnet", []string{"allow alice read topic subnet 127.0.0.0/8", "allow alice write topic subnet 192.0.2.0/24", "allow alice alter topic subnet 127.0.0.9/24"}},
		{"denied-subnet", []string{"allow alice all topic denied-subnet", "deny alice write topic denied-subnet 127.0.0.0/30", "deny alice alter topic denied-subnet ::/0"}},
	}
	for _, rule := range rules {
		topic := s.topic(rule.topic)
		s.grant(rule.acls...)
		s.note("operations on "+rule.topic, alice, metadataOf(rule.topic, false))
		s.note("fetch of "+rule.topic, alice, fetch(topic, -1))
	}
	s.note("a super user is not denied", admin, metadataOf("nobody", false))
	for _, host := range []string{"192.0.2.0/33", "192.0.2/24", "localhost/8", "192.0.2.0/", "2001:db8::/32", "::ffff:192.0.2.0/120", "not-a-host"} {
		s.note("the host "+host, admin, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl("allow x read topic x " + host)}})
	}
	s.note("two-phase commit", admin, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTransactionalId, ResourceName: "x", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:x", Host: "*", Operation: 15, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})

	s.grant("allow bob describe topic new-~", "allow bob create topic new-allowed", "allow bob write topic mixed-allowed", "allow bob read group g")
	s.note("auto-creation without Create", bob, metadataOf("new-denied", true))
	s.note("auto-creation with Create", bob, metadataOf("new-allowed", true))
	s.Await("the auto-creation", func() bool {
		return len(askOn[*kmsg.MetadataResponse](s.aclNode, bob, metadataOf("new-allowed", false)).Topics[0].Partitions) > 0
	})
	s.Await("a coordinator for a client that may not create its topic", func() bool {
		return askOn[*kmsg.FindCoordinatorResponse](s.aclNode, bob, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}).Coordinators[0].ErrorCode == 0
	})
	mixed := produce(s.topic("mixed-allowed"), batch.Options{})
	mixed.Topics = append(produce(s.topic("mixed-denied"), batch.Options{}).Topics, mixed.Topics...)
	s.note("produce to an allowed and a denied topic", bob, mixed)
	mixed.Acks = 0
	s.note("the same with acks=0", s.connect("bob", false), mixed)
	s.Await("the allowed part of it", func() bool { return s.Count("mixed-allowed") == 3 })
	s.lines = append(s.lines, fmt.Sprint("records of the denied topic: ", s.Count("mixed-denied")))

	session := fetch(s.topic("session"), -1)
	s.grant("allow bob read topic session")
	session.SessionEpoch = 0
	opened := s.note("a new session", bob, session).(*kmsg.FetchResponse)
	session.SessionID, session.SessionEpoch, session.Topics = opened.SessionID, 1, nil
	s.grant("deny bob read topic session")
	revoked := askOn[*kmsg.FetchResponse](s.aclNode, bob, session)
	revoked.SessionID = 0
	s.lines = append(s.lines, "the session after a denial: "+describe(revoked, nil))

	s.grant("allow alice read topic *")
	s.note("a wildcard", alice, metadataOf("anything", false))
	compareWithKafka(t, "rules", s.lines)
}

func TestRecordedResourcesWithoutACLs(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil, "allow.everyone.if.no.acl.found=true")}
	alice := s.connect("alice", false)
	s.grant("allow bob read topic bobs", "allow bob read topic prefix~")
	for _, topic := range []string{"open", "bobs", "prefixed", "pre"} {
		s.note("operations on "+topic, alice, metadataOf(topic, false))
	}
	idempotent := &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}
	s.Await("a producer id", func() bool { return askOn[*kmsg.InitProducerIDResponse](s.aclNode, alice, idempotent).ErrorCode == 0 })
	s.grant("allow bob read topic *")
	s.note("after a wildcard for another user", alice, metadataOf("open", false))
	s.note("a producer id without a topic", alice, idempotent)
	s.grant("allow alice write topic ab~", "deny alice write topic a~")
	s.note("a producer id with a prefix that a shorter one denies", alice, idempotent)
	s.grant("allow alice write topic x~", "deny alice write topic x")
	s.note("a producer id with a prefix of which one name is denied", alice, idempotent)
	compareWithKafka(t, "without-acls", s.lines)
}

func TestRecordedTokens(t *testing.T) {
	t.Parallel()
	const module = "scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"
	s := &transcript{aclNode: startACLNode(t, []string{"carol"}, "delegation.token.secret.key=secret", "delegation.token.expiry.time.ms=3600000",
		"delegation.token.max.lifetime.ms=7200000", "delegation.token.expiry.check.interval.ms=200",
		"listener.name.plaintext.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "listener.name.plaintext."+module)}
	alice, bob, carol, admin := s.connect("alice", false), s.connect("bob", false), s.connect("carol", false), s.connect("admin", false)
	create := func(title string, conn *client.Conn, req *kmsg.CreateDelegationTokenRequest) *kmsg.CreateDelegationTokenResponse {
		resp := s.note(title, conn, req).(*kmsg.CreateDelegationTokenResponse)
		s.lines = append(s.lines, fmt.Sprintf("%s: expires after %d ms, at most %d; HMAC of %d bytes", title, resp.ExpiryTimestamp-resp.IssueTimestamp, resp.MaxTimestamp-resp.IssueTimestamp, len(resp.HMAC)))
		s.awaitBroker()
		return resp
	}
	token := create("create", alice, &kmsg.CreateDelegationTokenRequest{Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: "bob"}}})
	create("a renewer of another type", alice, &kmsg.CreateDelegationTokenRequest{Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "Group", PrincipalName: "x"}}})
	others := create("for another user", admin, &kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: new("dave"), MaxLifetimeMillis: 600_000})

	all := &kmsg.DescribeDelegationTokenRequest{}
	for i, conn := range []*client.Conn{alice, bob, carol, admin} {
		who := []string{"the owner", "a renewer", "a stranger", "a super user"}[i]
		s.note("describe as "+who, conn, all)
		s.note("renew as "+who, conn, &kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC, RenewTimeMillis: -1})
		resp := s.note("expire later as "+who, conn, &kmsg.ExpireDelegationTokenRequest{HMAC: token.HMAC, ExpiryPeriodMillis: 1 << 62})
		s.lines = append(s.lines, fmt.Sprint("the expiry of ", who, " is the maximum: ", resp.(*kmsg.ExpireDelegationTokenResponse).ExpiryTimestamp == token.MaxTimestamp))
	}
	s.note("renew as the requester", admin, &kmsg.RenewDelegationTokenRequest{HMAC: others.HMAC, RenewTimeMillis: -1})
	s.note("expire as the requester", admin, &kmsg.ExpireDelegationTokenRequest{HMAC: others.HMAC, ExpiryPeriodMillis: 600_000})
	s.note("describe by renewer", admin, &kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: "bob"}}})
	s.note("describe no owner", admin, &kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{}})
	s.grant("allow carol describetokens user User:dave")
	s.note("describe with DescribeTokens", carol, all)
	s.grant("allow carol describe delegationtoken "+token.TokenID, "allow alice read topic alices")
	s.note("describe with Describe on the token", carol, all)

	login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha256Mechanism()
	holder, err := s.dial(s.node.Address, login)
	check.NoError(t, err)
	s.note("the token has its owner's rights", holder, metadataOf("alices", false))
	s.note("create with a token", holder, &kmsg.CreateDelegationTokenRequest{})
	s.note("renew with a token", holder, &kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC})
	s.note("describe with a token", holder, all)

	s.note("expire now", alice, &kmsg.ExpireDelegationTokenRequest{HMAC: token.HMAC, ExpiryPeriodMillis: -1})
	s.note("renew after that", alice, &kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC})
	s.awaitBroker()
	if _, err := s.dial(s.node.Address, login); err == nil {
		t.Error("a removed token logs in")
	}
	create("a short lifetime", alice, &kmsg.CreateDelegationTokenRequest{MaxLifetimeMillis: time.Second.Milliseconds()})
	s.Await("the removal of the expired token", func() bool {
		return len(askOn[*kmsg.DescribeDelegationTokenResponse](s.aclNode, alice, all).TokenDetails) == 0
	})
	compareWithKafka(t, "tokens", s.lines)
}
