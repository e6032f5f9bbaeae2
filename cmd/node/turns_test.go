package node

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

const brokerWithLogin = `process.roles=broker
node.id=1
listeners=INTERNAL://localhost:9092
inter.broker.listener.name=INTERNAL
controller.listener.names=CONTROLLER
controller.quorum.voters=2@localhost:9093
listener.security.protocol.map=INTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.internal.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="p";
`

func TestClaimDoesNotMakeAClientANode(t *testing.T) {
	const nodeHost, otherHost = "10.0.0.1", "10.0.0.2"
	loaded := make(chan struct{})
	close(loaded)
	guard := func(allowEveryone bool) *access.Guard {
		authorizer := auth.Authorizer{SuperUsers: []string{"User:node"}, AllowIfNoACL: allowEveryone}
		return access.New(access.Config{Authorizer: authorizer, Image: metadata.Empty, Loaded: loaded})
	}
	props, err := properties.Parse(strings.NewReader(brokerWithLogin + "log.dirs=" + t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Parse("server.properties", props)
	if err != nil {
		t.Fatal(err)
	}
	secured, err := security.New(security.Config{Node: cfg})
	if err != nil {
		t.Fatal(err)
	}
	ping := kmsg.NewPtrApiVersionsRequest()
	liveness.MarkPing(&ping.UnknownTags)
	for name, test := range map[string]struct {
		guard              *access.Guard
		principal, address string
		want               bool
	}{
		"a super user":                           {guard(false), "User:node", otherHost, true},
		"a user without ClusterAction":           {guard(false), "User:alice", nodeHost, false},
		"a user whom only the default allows":    {guard(true), "User:alice", otherHost, false},
		"a user without an authorizer":           {nil, "User:alice", otherHost, false},
		"a user on a node's host, likewise":      {nil, "User:alice", nodeHost, true},
		"the node's own user behind a proxy":     {nil, "User:node", otherHost, true},
		"anyone on a listener without any login": {nil, server.Anonymous, otherHost, true},
	} {
		n := &node{Node: host.Node{Config: cfg, Security: secured, Turns: turns.New(1, nil)}}
		n.authorization.guard = test.guard
		n.Turns.AddNodeHost(netip.MustParseAddr(nodeHost))
		isFromNode := n.isFromNode(config.Listener{Name: "INTERNAL"}, protocol.BrokerListener)
		conn := &server.Conn{Principal: test.principal, RemoteAddr: &net.TCPAddr{IP: net.ParseIP(test.address)}}
		for _, claim := range []kmsg.Request{ping, &kmsg.FetchRequest{ReplicaID: 2}, new(kmsg.WriteTxnMarkersRequest)} {
			if got := isFromNode(&server.Request{Conn: conn, Body: claim}); got != test.want {
				t.Errorf("%s, with %s: got %v, want %v", name, kmsg.NameForKey(claim.Key()), got, test.want)
			}
		}
		if isFromNode(&server.Request{Conn: conn, Body: &kmsg.FetchRequest{ReplicaID: -1}}) {
			t.Errorf("%s: a consumer's fetch counts as a node's", name)
		}
		if n.isFromNode(config.Listener{Name: "EXTERNAL"}, protocol.BrokerListener) != nil {
			t.Error("a listener for clients recognizes nodes")
		}
	}
}

func TestProcessorsAloneDoNotEnlargeARound(t *testing.T) {
	firstRound := func(processors int) (admitted int) {
		n := new(node)
		n.Budget.Processors = processors
		idle, err := n.openTurns()
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
		for n.Turns.TryTake(1) {
			admitted++
		}
		return admitted
	}
	if large, small := firstRound(64), firstRound(2); large != small {
		t.Errorf("before the node has had any CPU time, a round admits %d requests with 64 processors, and %d with 2", large, small)
	}
}
