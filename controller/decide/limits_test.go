package decide

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestAppendedListMustFitAString(t *testing.T) {
	c := newCluster()
	c.bootstrap(t, &datadriven.TestData{})
	c.apply([]record.Record{&record.Topic{Name: "t", TopicID: c.env.NewID()}})
	for broker, want := range []protocol.Error{protocol.None, protocol.ErrInvalidConfig} {
		var items []string
		for partition := range 3000 {
			items = append(items, fmt.Sprintf("%d:%d", partition, broker))
		}
		records, resp := IncrementalAlterConfigs(c.img, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{
				Name: "leader.replication.throttled.replicas", Op: kmsg.IncrementalAlterConfigOpAppend, Value: new(strings.Join(items, ",")),
			}},
		}}}, c.env)
		if got := protocol.Error(resp.Resources[0].ErrorCode); got != want || (len(records) > 0) != (want == protocol.None) {
			t.Fatalf("list %d: got %v and %d records, want %v", broker, got, len(records), want)
		}
		c.apply(records)
	}
}

func TestDeleteACLsBoundsItsResponse(t *testing.T) {
	c := newCluster()
	c.env.Authorizer = true
	c.apply([]record.Record{&record.AccessControlEntry{ACLID: c.env.NewID(), ResourceName: strings.Repeat("x", 30_000)}})
	records, resp := DeleteACLs(c.img, &kmsg.DeleteACLsRequest{Filters: slices.Repeat([]kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}, 1000)}, c.env)
	if got := protocol.Error(resp.Results[0].ErrorCode); got != protocol.ErrInvalidRequest || len(records) > 0 {
		t.Errorf("got %v and %d records", got, len(records))
	}
}

func TestPartitionErrorsDoNotRepeatALongName(t *testing.T) {
	c, name := newCluster(), strings.Repeat("x", 30_000)
	_, electErr := electLeader(c.img, name, 0, electPreferred, nil, protectionOf(c.img), c.env)
	_, reassignErr := reassign(c.img, name, nil, true, policyOf(c.img, c.env), c.env)
	for _, err := range []error{electErr, reassignErr} {
		if n := len(*messageOf(err)); n > 300 {
			t.Errorf("the message has %d bytes", n)
		}
	}
}
