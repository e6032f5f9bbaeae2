package role

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// cutPower starts the broker in a new boot, with only what it has synced.
func (n *node) cutPower() {
	n.t.Helper()
	synced := n.fs.Crash(nil)
	n.must(n.stopBroker())
	n.fs = synced
	n.must(n.startBroker(func(p *host.BrokerParams) { p.BootID = protocol.NewUUID().String() }))
	n.await("the broker leads", func() bool {
		p, _ := n.broker.Image().Partition(protocol.TopicPartition{Topic: "t"})
		return p.Leader == nodeID
	})
}

// withPowerLosses runs a test with a broker whose formatting is durable.
func withPowerLosses(t *testing.T, settings string, test func(t *testing.T, n *node)) {
	withBroker(t, settings, func(t *testing.T, n *node) {
		n.must(n.fs.SyncDir("/"))
		test(t, n)
	})
}

func (n *node) setFlushMessages(value string) {
	n.t.Helper()
	n.alter(kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "flush.messages", Value: &value}},
	})
	time.Sleep(10 * time.Millisecond)
}

func (n *node) expectLosses(want ...string) []logreport.Loss {
	n.t.Helper()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	logreport.QueryCall.Ask(req, logreport.Query{})
	result, err := logreport.QueryCall.Read(ask[*kmsg.DescribeLogDirsResponse](n, req))
	n.must(err)
	var got []string
	for _, l := range result.Losses {
		got = append(got, fmt.Sprintf("%s %d-%d", l.Topic, l.From, l.To))
	}
	entries := slices.DeleteFunc(n.problems(), func(kind problem.Kind) bool { return kind != problem.RecordsLost })
	if !slices.Equal(got, want) || len(entries) != min(len(want), 1) {
		n.t.Fatalf("the losses are %q with %d problems, want %q", got, len(entries), want)
	}
	return result.Losses
}

func TestPowerLossIsReportedUntilItIsAcknowledged(t *testing.T) {
	withPowerLosses(t, "", func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.create(topicRequest("u"))
		n.create(topicRequest("empty", "flush.messages=1"))
		n.produce("t", "a=1 b=2")
		time.Sleep(6 * time.Second) // only these records are in the checkpoint of the high watermarks
		n.produce("u", "c=3")
		n.cutPower()
		time.Sleep(time.Second) // a log that is still marked as incomplete would be elected uncleanly again
		n.must(n.stopBroker())
		n.must(n.startBroker())
		losses := n.expectLosses("t 0-2", "u 0-0")
		if !strings.Contains(losses[0].Reason, "lost power") {
			t.Errorf("the reason is %q", losses[0].Reason)
		}
		for i, left := range [][]string{{"u 0-0"}, nil} {
			req := kmsg.NewPtrAlterReplicaLogDirsRequest()
			logreport.ReleaseCall.Ask(req, logreport.Release{Paths: []string{losses[i].Path}})
			_, err := logreport.ReleaseCall.Read(ask[*kmsg.AlterReplicaLogDirsResponse](n, req))
			n.must(err)
			n.expectLosses(left...)
		}
	})
}

func TestFlushModeCoversEarlierRecordsAndTheInternalTopicsWhileItLasts(t *testing.T) {
	withPowerLosses(t, "", func(_ *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.create(topicRequest(protocol.OffsetsTopic))
		n.produce("t", "a=1 b=2")
		n.setFlushMessages("1")
		for range 2 {
			n.cutPower()
			n.expect("t", "a=1 b=2")
			n.expectLosses()
		}
		n.setFlushMessages("1000")
		n.produce("t", "c=3")
		n.cutPower()
		n.expectLosses("t 2-2", protocol.OffsetsTopic+" 0-0")
	})
}

func TestNewTopicInFlushModeIsListedBeforeItHasALog(t *testing.T) {
	withPowerLosses(t, "", func(t *testing.T, n *node) {
		// The log can acknowledge a record as soon as it exists, however late the background work runs.
		isListed := false
		n.fs.SetHook(func(op vfs.Op) error {
			switch name := filepath.Base(op.Path); {
			case op.Kind == "rename" && name == sidefile.Flushed.Name:
				isListed = true
			case op.Kind == "mkdir" && name == "t-0" && !isListed:
				t.Errorf("the log was created before %s listed its topic", sidefile.Flushed.Name)
			}
			return nil
		})
		n.create(topicRequest("t", "flush.messages=1"))
		n.produce("t", "a=1")
		n.cutPower()
		n.expect("t", "a=1")
		n.expectLosses()
	})
}

func TestFlushModeThatBeginsDuringAnOutageProvesNothing(t *testing.T) {
	withPowerLosses(t, "", func(_ *testing.T, n *node) {
		n.create(topicRequest("t", "flush.messages=2"))
		n.produce("t", "a=1 b=2 c=3")
		before := n.fs.Crash(nil)
		n.setFlushMessages("1")
		n.fs = before
		n.cutPower()
		n.expectLosses("t 2-2")
	})
}
