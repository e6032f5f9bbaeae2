//go:build integration

package harness

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/freeport"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// The production profile runs a test's nodes as a careful operator would:
//
//   - Controllers and brokers are separate processes, and the file of each has only the keys of its role.
//   - Every Kafka listener has TLS and SCRAM, and the metrics listener requires a client certificate.
//   - An authorizer is on. Only the controllers and the harness are super users. The brokers have the ACLs
//     that docs/reference/authorization.md names, and the tests' clients have ACLs on all resources.
//   - Brokers have two log directories, and all clients have a default quota, which a test's own overrides.
//   - No listener is reached at the address that it binds, unless its node has a host of its own.
//
// Tests need no changes for it. A broker's Address is a sidecar proxy, which accepts plaintext
// and connects to the broker with TLS and SCRAM. So every client works, in any language.

// The users of the profile. NodeUser is that of the controllers.
const (
	brokerUser = "broker"
	clientUser = "alice"
)

const productionMechanism = "SCRAM-SHA-256"

// clientPort is where a broker on a host of its own listens for its sidecar.
const clientPort = 9094

// InProduction reports whether KLAMM_PROFILE selects the production profile.
func InProduction(t *testing.T) bool {
	t.Helper()
	profile := os.Getenv("KLAMM_PROFILE")
	if profile != "" && profile != "production" && !tiertest.InProfile() {
		t.Fatalf("KLAMM_PROFILE=%s: the profiles are production and tiered", profile)
	}
	return profile == "production"
}

// NotInProduction skips a test whose subject the production profile does not have.
func NotInProduction(t *testing.T, subject string) {
	t.Helper()
	if InProduction(t) {
		t.Skip("the production profile has no " + subject)
	}
}

// ownKeys are settings that the profile makes. A test that has one of them is skipped.
var ownKeys = []string{
	"listeners=", "advertised.listeners=", "listener.", "inter.broker.listener.name=", "controller.listener.names=",
	"authorizer.class.name=", "log.dirs=", "metadata.log.dir=", "process.roles=",
	"controller.quorum.voters=", "controller.quorum.bootstrap.servers=",
}

// production is what the nodes of one cluster in the profile share.
type production struct {
	t           *testing.T
	security    *Security
	controllers []*Node
	formatted   bool // the controllers are
	granted     bool // the ACLs and quotas exist
}

// productionFor returns nil unless the profile is selected. It skips a test whose kinds of nodes or
// settings do not fit the profile, because passing would prove nothing about it.
func productionFor(t *testing.T, settings []string, kinds ...Kind) *production {
	t.Helper()
	if !InProduction(t) {
		return nil
	}
	// Kafka's controllers cannot use SCRAM among themselves (KAFKA-15513).
	if defaultKind() != Klamm || slices.ContainsFunc(kinds, func(k Kind) bool { return k.orDefault() != Klamm }) {
		NotInProduction(t, "clusters that start with Kafka nodes")
	}
	for _, key := range ownKeys {
		if slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, key) }) {
			t.Skipf("the test sets %s..., which the production profile sets itself", key)
		}
	}
	return newProduction(t)
}

func newProduction(t *testing.T) *production {
	return &production{t: t, security: NewSecurity(t, "SASL_SSL", productionMechanism)}
}

func (n *Node) isProductionBroker() bool     { return n.production != nil && n.Address != "" }
func (n *Node) isProductionController() bool { return n.production != nil && n.Address == "" }

// ofOwnRole leaves out the settings for the other role, if the node is in the profile.
func (n *Node) ofOwnRole(settings []string) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(setting string) bool {
		key, _, _ := strings.Cut(setting, "=")
		role := config.RoleOf(key)
		return (n.isProductionBroker() && role == config.Controllers) || (n.isProductionController() && role == config.Brokers)
	})
}

// onLoopback puts a node behind port mappings at its addresses, and returns its settings.
func (p *production) onLoopback(n *Node) []string {
	ports := freeport.Several(p.t, 3)
	n.bound = "localhost:" + ports[0]
	if n.Address == "" {
		// The nodes use the first listener, and the test the second.
		quorum, admin := mapAt(p.t, n.Controller, n.bound, nil).Address, "localhost:"+ports[1]
		n.Controller = mapAt(p.t, "localhost:"+ports[2], admin, p.dialAs(clientUser)).Address
		return p.enrollController(n, []string{"CONTROLLER", "ADMIN"}, "listeners=CONTROLLER://"+n.bound+",ADMIN://"+admin,
			"advertised.listeners=CONTROLLER://"+quorum+",ADMIN://"+n.Controller)
	}
	internal := "localhost:" + ports[1]
	return p.enrollBroker(n, "listeners=PLAINTEXT://"+n.bound+",INTERNAL://"+internal,
		"advertised.listeners=PLAINTEXT://"+mapAt(p.t, n.Address, n.bound, p.dialAs(clientUser)).Address+
			",INTERNAL://"+mapAt(p.t, "localhost:"+ports[2], internal, nil).Address)
}

// onHost returns the settings of a node on a host of its own. The nodes reach each other
// directly, so that a Network's rules apply. The sidecar of a broker listens at gateway.
func (p *production) onHost(n *Node, host, gateway string) []string {
	if n.Address == "" {
		n.bound = n.Controller
		return p.enrollController(n, []string{"CONTROLLER"},
			fmt.Sprint("listeners=CONTROLLER://0.0.0.0:", ControllerPort), "advertised.listeners=CONTROLLER://"+n.Controller)
	}
	internal := n.Address
	n.bound = fmt.Sprint(host, ":", clientPort)
	n.Address = mapAt(p.t, gateway+":0", n.bound, p.dialAs(clientUser)).Address
	return p.enrollBroker(n, fmt.Sprintf("listeners=PLAINTEXT://0.0.0.0:%d,INTERNAL://0.0.0.0:%d", clientPort, BrokerPort),
		"advertised.listeners=PLAINTEXT://"+n.Address+",INTERNAL://"+internal)
}

// enrollController makes a controller with the named listeners part of the cluster. It returns
// the given settings, followed by its others.
func (p *production) enrollController(n *Node, names []string, listeners ...string) []string {
	n.production, p.controllers = p, append(p.controllers, n)
	return slices.Concat(listeners, []string{"controller.listener.names=" + strings.Join(names, ",")}, p.secure(n, NodeUser, names...))
}

// enrollBroker is enrollController for a broker.
func (p *production) enrollBroker(n *Node, listeners ...string) []string {
	n.production = p
	return slices.Concat(listeners, []string{
		"inter.broker.listener.name=INTERNAL", "sasl.mechanism.inter.broker.protocol=" + productionMechanism,
		"log.dirs=" + strings.Join(n.LogDirs(), ","),
	}, p.secure(n, brokerUser, "PLAINTEXT", "INTERNAL", "CONTROLLER"))
}

// secure returns the security settings of a node that logs in as user on the named listeners.
func (p *production) secure(n *Node, user string, names ...string) (lines []string) {
	s := p.security
	host, _, _ := net.SplitHostPort(n.bound)
	keys := s.CA.Issue(p.t, user, certstest.Hosts("localhost", host)).KeyStore(p.t, certstest.PEM)
	for _, name := range names {
		lines = append(lines, strings.ToLower("listener.name."+name+"."+productionMechanism)+".sasl.jaas.config="+s.jaas(user, Password(user))+";")
	}
	return slices.Concat(lines, Authorizer, []string{
		"listener.security.protocol.map=PLAINTEXT:SASL_SSL,INTERNAL:SASL_SSL,CONTROLLER:SASL_SSL,ADMIN:SASL_SSL",
		"sasl.enabled.mechanisms=" + productionMechanism, "sasl.mechanism.controller.protocol=" + productionMechanism,
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + certstest.WriteFile(p.t, filepath.Join(n.dir, "node.pem"), keys),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + s.TrustStore,
	})
}

// metricsSettings secure the metrics listener.
var metricsSettings = []string{"klamm.metrics.security.protocol=SSL", "listener.name.metrics.ssl.client.auth=required"}

// formatOptions create the users.
func (p *production) formatOptions() []string {
	return append(p.security.FormatOptions(), "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", productionMechanism, brokerUser, Password(brokerUser)))
}

// formatControllers runs when the first broker is formatted, whose options may choose features.
func (p *production) formatControllers(options []string) {
	p.t.Helper()
	if !p.formatted {
		p.formatted = true
		for _, n := range p.controllers {
			n.Format(slices.Concat(n.options, options)...)
		}
	}
}

func (p *production) clientConfig(user string) client.Config {
	return client.Config{SASL: p.security.Login(user, Password(user)), Dial: (&tls.Dialer{Config: p.security.TLS(user)}).DialContext}
}

// dialAs returns the connecting half of a sidecar.
func (p *production) dialAs(user string) dialFunc {
	cfg := p.clientConfig(user)
	return func(ctx context.Context, address string) (net.Conn, error) {
		return client.DialStream(ctx, address, cfg)
	}
}

// prepare runs before the first broker starts, which could not register without its ACLs.
func (p *production) prepare() {
	p.t.Helper()
	if p.granted {
		return
	}
	p.granted = true
	for _, n := range p.controllers {
		if !n.runs() {
			n.Launch()
		}
	}
	deadLetters := allow(brokerUser, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "dlq.")
	deadLetters.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	p.grant(
		allow(brokerUser, kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName),
		allow(brokerUser, kmsg.ACLOperationCreate, kmsg.ACLResourceTypeCluster, auth.ClusterName),
		deadLetters,
		allow(clientUser, kmsg.ACLOperationAll, kmsg.ACLResourceTypeCluster, auth.ClusterName),
		allow(clientUser, kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "*"),
		allow(clientUser, kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, "*"),
		allow(clientUser, kmsg.ACLOperationAll, kmsg.ACLResourceTypeTransactionalId, "*"),
	)
	quotas := kmsg.NewPtrAlterClientQuotasRequest()
	quotas.Entries = append(quotas.Entries,
		Quota("client-id", "producer_byte_rate=200000000", "consumer_byte_rate=200000000", "request_percentage=1000", "controller_mutation_rate=5000"))
	p.atActiveController(quotas, func(resp kmsg.Response) bool {
		return protocol.Error(resp.(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode) == protocol.None
	})
}

// admitKafka grants the brokers what docs/reference/authorization.md adds for a cluster with Kafka nodes.
func (p *production) admitKafka() {
	p.t.Helper()
	p.grant(
		allow(brokerUser, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, auth.ClusterName),
		allow(brokerUser, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*"),
		allow(brokerUser, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTransactionalId, "*"),
	)
}

func allow(user string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		Principal: "User:" + user, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		ResourceType: kind, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: name,
	}
}

func (p *production) grant(acls ...kmsg.CreateACLsRequestCreation) {
	p.t.Helper()
	p.atActiveController(&kmsg.CreateACLsRequest{Creations: acls}, func(resp kmsg.Response) bool {
		return !slices.ContainsFunc(resp.(*kmsg.CreateACLsResponse).Results, func(r kmsg.CreateACLsResponseResult) bool { return r.ErrorCode != 0 })
	})
}

// atActiveController sends a request to the controllers in turn, until one accepts it.
func (p *production) atActiveController(req kmsg.Request, accepted func(kmsg.Response) bool) {
	p.t.Helper()
	ask := func(n *Node) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		conn, err := client.Dial(ctx, n.bound, p.clientConfig("admin"))
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.Request(ctx, req)
	}
	deadline := time.Now().Add(startTimeout)
	for i := 0; ; i++ {
		n := p.controllers[i%len(p.controllers)]
		n.Await()
		resp, err := ask(n)
		if err == nil && accepted(resp) {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("%s: %+v, %v", kmsg.NameForKey(req.Key()), resp, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// StartProduction starts a controller and brokers in the profile, whatever KLAMM_PROFILE says.
func StartProduction(t *testing.T, brokers int, settings ...string) *Cluster {
	t.Helper()
	return splitCluster(t, newProduction(t), make([]Kind, 1), make([]Kind, brokers), settings).start()
}

// refreshAfterReset is a hook of the tests' clients. franz-go chooses another broker for admin
// requests only after a failed dial, and the port mapping of a stopped broker accepts connections.
type refreshAfterReset struct{ client *kgo.Client }

func (r *refreshAfterReset) OnNewClient(client *kgo.Client) { r.client = client }

func (r *refreshAfterReset) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		r.client.ForceMetadataRefresh()
	}
}
