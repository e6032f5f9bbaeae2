package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestOnlyABrokerAddsCordonedPaths(t *testing.T) {
	n := newNode(t)
	n.join()
	const key = "cordoned.log.dirs"
	alter := func(op kmsg.IncrementalAlterConfigOp, value string) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: op, Value: &value}},
		}}}
	}
	const set, add = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpAppend
	if r := forwarded[*kmsg.IncrementalAlterConfigsResponse](n, alter(set, "/a, /b")); r.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v", r)
	}
	for _, step := range []struct {
		op    kmsg.IncrementalAlterConfigOp
		value string
		want  protocol.Error
	}{
		{set, "/b,/a", protocol.None},
		{add, "/c", protocol.ErrInvalidConfig},
		{set, "/b", protocol.None},
		{set, "/a", protocol.ErrInvalidConfig},
		{set, "", protocol.None},
		{set, "*", protocol.None},
	} {
		r := do[*kmsg.IncrementalAlterConfigsResponse](n, alter(step.op, step.value))
		if got := protocol.Error(r.Resources[0].ErrorCode); got != step.want {
			t.Errorf("%v %q: got %v, want %v", step.op, step.value, got, step.want)
		}
	}
	r := do[*kmsg.AlterConfigsResponse](n, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: new("/a")}},
	}}})
	if got := protocol.Error(r.Resources[0].ErrorCode); got != protocol.ErrInvalidConfig {
		t.Errorf("AlterConfigs with a new path: got %v", got)
	}
}
