//go:build integration

package transactions

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// ListTransactions hides the IDs that a principal may not describe. Their transactions
// must not look hanging to a principal who may write markers.
func TestHiddenTransactionsAreNotHanging(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(slices.Concat(settings, harness.Authorizer)...)
	w := newTxnShell(t, &harness.Cluster{Nodes: []*harness.Node{n}}, security.Options("admin")...)
	w.CreateOn("orders", []int32{1})
	p := txntest.New(w.World, "app", txntest.V2)
	p.Dial.SASL = security.Login("admin", harness.Password("admin"))
	allow := func(resource kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) {
		resp := harness.Ask[*kmsg.CreateACLsResponse](w.World, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:alice", Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}})
		if code := resp.Results[0].ErrorCode; code != 0 {
			t.Fatalf("create an ACL: error code %d", code)
		}
	}
	allow(kmsg.ACLResourceTypeTopic, "*", kmsg.ACLOperationRead)
	allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLOperationAlter)
	p.Init(time.Minute).Send("orders", 0, "a") // its topic is created after the ACLs

	w.flags = append(w.flags, "--command-config", security.CommandConfig("alice", harness.Password("alice")))
	w.run("list", 1, "Unknown -", "needs Describe on all transactional IDs")
	w.run("abort --yes --topic orders --partition 0 --start-offset 0", 1, "cannot tell whether", "needs Describe on all transactional IDs")
	w.run("describe app", 1, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")

	allow(kmsg.ACLResourceTypeTransactionalId, "*", kmsg.ACLOperationDescribe)
	w.awaitComplete()
	w.mustList(0, "app Ongoing orders-0@0+1")
	w.run("abort --yes app", 1, "fence the producer", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
	p.Commit()
	txntest.MustHaveCommitted(w.World, "orders", "a")
}
