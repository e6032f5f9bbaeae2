//go:build integration

package security

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol/client"
)

var record = flag.Bool("record", false, "write the responses of the node (KLAMM_NODE=kafka) to testdata")

// aclNode is one node with an authorizer, whose users log in with PLAIN. Its client is admin's.
type aclNode struct {
	*harness.World
	security *harness.Security
	node     *harness.Node
	barriers int
}

func startACLNode(t *testing.T, users []string, settings ...string) *aclNode {
	t.Helper()
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	lines := s.Settings(slices.Concat(harness.Authorizer, grouptest.Settings("offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"), settings)...)
	var accounts strings.Builder
	for _, user := range users {
		fmt.Fprintf(&accounts, " user_%s=%q", user, harness.Password(user))
	}
	for i, line := range lines {
		if strings.Contains(line, "sasl.jaas.config") {
			lines[i] = strings.TrimSuffix(line, ";") + accounts.String() + ";"
		}
	}
	n := harness.Start(t, lines...)
	return &aclNode{World: n.World(s.Options("admin")...), security: s, node: n}
}

// connect logs in to the broker's listener, or to the controller's.
func (w *aclNode) connect(user string, controller bool) *client.Conn {
	w.T.Helper()
	address := w.node.Address
	if controller {
		address = w.node.Controller
	}
	conn, err := w.dial(address, w.security.Login(user, harness.Password(user)))
	check.NoError(w.T, err)
	return conn
}

func (w *aclNode) dial(address string, login sasl.Mechanism) (*client.Conn, error) {
	conn, err := client.Dial(w.Within(), address, client.Config{ClientID: "test", SASL: login})
	if err == nil {
		w.T.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func askOn[R kmsg.Response](w *aclNode, conn *client.Conn, req kmsg.Request) R {
	w.T.Helper()
	resp, err := conn.Request(w.Within(), req)
	check.NoError(w.T, err)
	return resp.(R)
}

// acl parses "allow|deny USER OPERATION TYPE NAME [HOST]". A name that ends with ~ is a prefix.
func acl(text string) kmsg.CreateACLsRequestCreation {
	f := append(strings.Fields(text), "*")
	c := kmsg.CreateACLsRequestCreation{Principal: "User:" + f[1], ResourceName: f[4], Host: f[5], ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
	c.PermissionType, c.Operation, c.ResourceType = must(kmsg.ParseACLPermissionType(f[0])), must(kmsg.ParseACLOperation(f[2])), must(kmsg.ParseACLResourceType(f[3]))
	if name, ok := strings.CutSuffix(f[4], "~"); ok {
		c.ResourceName, c.ResourcePatternType = name, kmsg.ACLResourcePatternTypePrefixed
	}
	return c
}

// grant creates ACLs, and waits until the broker has them.
func (w *aclNode) grant(acls ...string) {
	w.T.Helper()
	var creations []kmsg.CreateACLsRequestCreation
	for _, text := range acls {
		creations = append(creations, acl(text))
	}
	clustertest.Allow(w.World, creations...)
	w.awaitBroker()
}

// awaitBroker waits until the broker's authorizer has applied all earlier changes.
func (w *aclNode) awaitBroker() {
	w.T.Helper()
	w.barriers++
	barrier := acl(fmt.Sprintf("allow barrier%d describe cluster %s", w.barriers, auth.ClusterName))
	harness.Ask[*kmsg.CreateACLsResponse](w.World, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{barrier}})
	w.Await("the broker to apply the ACLs", func() bool {
		return len(harness.Ask[*kmsg.DescribeACLsResponse](w.World, aclsOf(barrier.Principal)).Resources) > 0
	})
}

func aclsOf(principal string) *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{
		Principal: &principal, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
}

// compareWithKafka checks lines against those recorded from Kafka, or records them.
func compareWithKafka(t *testing.T, name string, got []string) {
	t.Helper()
	path := filepath.Join("testdata", "authorization", name+".txt")
	if *record {
		check.WriteFile(t, path, strings.Join(got, "\n")+"\n")
		return
	}
	text := check.ReadFile(t, path)
	want := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("Kafka: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("klamm: %s", line)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
