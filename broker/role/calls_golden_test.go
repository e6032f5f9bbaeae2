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
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/policy"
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
func describeFields(message interface{ Key() int16 }) (text string) {
	fields := reflect.ValueOf(message).Elem()
	if code := fields.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		text += " " + protocol.Error(code.Int()).Error()
	}
	if reason := fields.FieldByName("ErrorMessage"); reason.IsValid() && !reason.IsNil() {
		text += fmt.Sprintf(" %q", reason.Elem())
	}
	wire.TagsOf(message).Each(func(tag uint32, value []byte) {
		text += fmt.Sprintf(" %d=%s", tag, variable.ReplaceAll(value, []byte("$1*")))
	})
	return text
}

// carry returns the carrier of a call.
func carry[In, Out any](call wire.Call[In, Out], in In) kmsg.Request {
	req := call.Carrier.Request()
	call.Ask(req, in)
	return req
}

// rawCall returns a carrier whose tagged field has the given text.
func rawCall(route *wire.Route, text string) kmsg.Request {
	req := route.Carrier.Request()
	route.Tag.Set(wire.TagsOf(req), []byte(text))
	return req
}

// Released nodes and commands send and expect these bytes, so nothing rewrites the file.
func TestOwnRequestsKeepTheirBytes(t *testing.T) {
	withGuardedBroker(t, func(t *testing.T, n *guardedNode) {
		damage := &logreport.Damage{Topic: "t", TopicID: n.topicID("t").String(), Ranges: []logreport.Range{{To: 1}}}
		ofCommands := []kmsg.Request{
			carry(logreport.QueryCall, logreport.Query{}),
			carry(logreport.QueryCall, logreport.Query{Damage: true}),
			carry(logreport.QueryCall, logreport.Query{Replica: &protocol.TopicPartition{Topic: "t"}}),
			carry(logreport.ReleaseCall, logreport.Release{Paths: []string{"/a/lost"}}),
			carry(logreport.ReleaseCall, logreport.Release{Discard: damage}),
			carry(remotereport.Call, wire.Empty{}),
			carry(mirrorstate.ReportCall, wire.Empty{}),
			carry(balancerstate.ReportCall, balancerstate.Question{Report: true}),
			carry(problem.Call, problem.Question{}),
			carry(problem.Call, problem.Question{Controllers: []int32{7}}),
			carry(metadatapage.Call, metadatapage.Request{}),
			carry(metadatapage.Call, metadatapage.Request{Checkpoint: &metadatapage.Checkpoint{Epoch: 1}, Offset: new(int64)}),
			carry(policy.ReportCall, wire.Empty{}),
		}
		ofBrokers := []kmsg.Request{
			carry(balancerstate.SuspectsCall, balancerstate.Question{}),
			rawCall(wire.BackupStep, `{"step":"hold","coordinator":1,"timeMs":5}`),
			rawCall(wire.BackupStep, `{"step":"prepare","coordinator":1,"timeMs":5}`),
			rawCall(wire.DelegateUpload, `{"storeId":"","topicId":"","partition":0,"leaderEpoch":0}`),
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
