//go:build integration

package security

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// The other tests would also pass if the profile lost a feature, so this one asks the cluster for each.
func TestProfileHasItsFeatures(t *testing.T) {
	nodelog.Expect(t, nodelog.DeniedNodeRequest, nodelog.DeniedByAnotherNode)
	w := startProduction(t, 1)
	adm := kadm.NewClient(w.Client)

	described, err := adm.DescribeBrokerConfigs(w.Within(), 1)
	check.NoError(t, err)
	configs := make(map[string]string)
	for _, c := range described[0].Configs {
		configs[c.Key] = c.MaybeValue()
	}
	for listener := range strings.SplitSeq(configs["listener.security.protocol.map"], ",") {
		if !strings.HasSuffix(listener, ":SASL_SSL") {
			t.Errorf("listener %q", listener)
		}
	}
	if roles, mechanisms := configs["process.roles"], configs["sasl.enabled.mechanisms"]; roles != "broker" || mechanisms != "SCRAM-SHA-256" {
		t.Errorf("roles %q, mechanisms %q", roles, mechanisms)
	}

	// These are the ACLs of docs/reference/authorization.md.
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.ResourceType, acls.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	acls.Operation, acls.PermissionType, acls.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, new("User:broker")
	var granted []string
	for _, r := range harness.Ask[*kmsg.DescribeACLsResponse](w, acls).Resources {
		for _, acl := range r.ACLs {
			granted = append(granted, fmt.Sprint(acl.Operation, " ", r.ResourceName))
		}
	}
	if slices.Sort(granted); !slices.Equal(granted, []string{"CLUSTER_ACTION kafka-cluster", "CREATE kafka-cluster", "WRITE dlq."}) {
		t.Errorf("the brokers' ACLs are %q", granted)
	}

	w.CreateOn("spread", []int32{1}, []int32{1})
	w.AwaitISR("spread", 1)
	w.Await("replicas in two log directories", func() bool {
		first, second := w.Node(1).Data("spread-0"), w.Node(1).Data("spread-1")
		return filepath.Dir(first) != filepath.Dir(second)
	})

	check.Contains(t, harness.MustRun(t, "quota", "list", "-b", w.Node(1).Address), "producer_byte_rate")

	// Neither the clients nor the brokers are super users: denying ACLs apply to them.
	harness.MustRun(t, "acl", "add", "User:alice", "write", "topic:"+productionTopic, "--deny", "-b", w.Node(1).Address)
	w.Await("the client to be denied", func() bool {
		err := w.Client.ProduceSync(w.Within(), &kgo.Record{Topic: productionTopic}).FirstErr()
		return errors.Is(err, kerr.TopicAuthorizationFailed)
	})
	harness.MustRun(t, "acl", "add", "User:broker", "cluster-action", "cluster", "--deny", "-b", w.Node(1).Address)
	w.Logged(w.Node(1), "CLUSTER_AUTHORIZATION_FAILED")
}
