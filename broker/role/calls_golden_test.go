package role

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// variable matches the values that differ between two runs.
var variable = regexp.MustCompile(`("(?:nowMs|offset|end|topicId)":)(?:[1-9]\d*|"[^"]*")`)

// describeFields prints the error and the tagged fields of a request or response.
func describeFields(message any) (text string) {
	fields := reflect.ValueOf(message).Elem()
	if code := fields.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		text += " " + protocol.Error(code.Int()).Error()
	}
	if reason := fields.FieldByName("ErrorMessage"); reason.IsValid() && !reason.IsNil() {
		text += fmt.Sprintf(" %q", reason.Elem())
	}
	fields.FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags).Each(func(tag uint32, value []byte) {
		text += fmt.Sprintf(" %d=%s", tag, variable.ReplaceAll(value, []byte("$1*")))
	})
	return text
}

func tagged(key kmsg.Key, set func(*kmsg.Tags)) kmsg.Request {
	req := key.Request()
	set(reflect.ValueOf(req).Elem().FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags))
	return req
}

// rawCall returns a request whose tagged field has the given text.
func rawCall(key kmsg.Key, tag wire.Tag, text string) kmsg.Request {
	return tagged(key, func(tags *kmsg.Tags) { tag.Set(tags, []byte(text)) })
}

// Released nodes and commands send and expect these bytes, so nothing rewrites the file.
func TestOwnRequestsKeepTheirBytes(t *testing.T) {
	withGuardedBroker(t, func(t *testing.T, n *guardedNode) {
		damage := &logreport.Damage{Topic: "t", TopicID: n.topicID("t").String(), Ranges: []logreport.Range{{To: 1}}}
		ofCommands := []kmsg.Request{
			tagged(kmsg.DescribeLogDirs, func(t *kmsg.Tags) { logreport.Put(t, logreport.Query{}) }),
			tagged(kmsg.DescribeLogDirs, func(t *kmsg.Tags) { logreport.Put(t, logreport.Query{Damage: true}) }),
			tagged(kmsg.DescribeLogDirs, func(t *kmsg.Tags) { logreport.Put(t, logreport.Query{Replica: &protocol.TopicPartition{Topic: "t"}}) }),
			tagged(kmsg.AlterReplicaLogDirs, func(t *kmsg.Tags) { logreport.Put(t, logreport.Release{Paths: []string{"/a/lost"}}) }),
			tagged(kmsg.AlterReplicaLogDirs, func(t *kmsg.Tags) { logreport.Put(t, logreport.Release{Discard: damage}) }),
			tagged(kmsg.DescribeLogDirs, remotereport.Ask),
			rawCall(kmsg.DescribeLogDirs, wire.Mirror, ""),
			rawCall(kmsg.DescribeLogDirs, wire.Balancer, string(balancerstate.Encode(balancerstate.Question{Report: true}))),
			tagged(kmsg.DescribeCluster, func(t *kmsg.Tags) { problem.Ask(t, problem.Question{}) }),
			tagged(kmsg.DescribeCluster, func(t *kmsg.Tags) { problem.Ask(t, problem.Question{Controllers: []int32{7}}) }),
			tagged(kmsg.DescribeCluster, metadatapage.Request{}.Attach),
			tagged(kmsg.DescribeCluster, metadatapage.Request{Checkpoint: &metadatapage.Checkpoint{Epoch: 1}, Offset: new(int64)}.Attach),
			rawCall(kmsg.ListPartitionReassignments, wire.Policy, ""),
		}
		ofBrokers := []kmsg.Request{
			rawCall(kmsg.DescribeLogDirs, wire.Balancer, string(balancerstate.Encode(balancerstate.Question{}))),
			rawCall(kmsg.ListOffsets, wire.Backup, `{"step":"hold","coordinator":1,"timeMs":5}`),
			rawCall(kmsg.ListOffsets, wire.Backup, `{"step":"prepare","coordinator":1,"timeMs":5}`),
			rawCall(kmsg.ListOffsets, wire.Delegation, `{"storeId":"","topicId":"","partition":0,"leaderEpoch":0}`),
		}
		var got strings.Builder
		for i, req := range append(ofCommands, ofBrokers...) {
			fmt.Fprintf(&got, "%s%s\n", kmsg.NameForKey(req.Key()), describeFields(req))
			fmt.Fprintf(&got, "  allowed:%s\n", describeFields(n.askAs(superUser, req)))
			if i < len(ofCommands) {
				fmt.Fprintf(&got, "  denied:%s\n", describeFields(n.askAs("User:nobody", req)))
			}
		}
		want, err := os.ReadFile("testdata/calls.txt")
		n.must(err)
		if got.String() != string(want) {
			t.Errorf("got:\n%s\nwant:\n%s", &got, want)
		}
	})
}
