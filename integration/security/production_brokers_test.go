//go:build integration

package security

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

const productionTopic = "t"

// startProduction returns a cluster in which broker 1 has the only replica of three records.
func startProduction(t *testing.T, brokers int, settings ...string) *harness.World {
	t.Helper()
	t.Parallel()
	w := harness.NewWorld(t, harness.StartProduction(t, brokers, settings...), kgo.MetadataMinAge(50*time.Millisecond))
	w.Patience = 45 * time.Second
	w.CreateOn(productionTopic, []int32{1})
	w.Produce(productionTopic, "a", "b", "c")
	return w
}

func consumeAt(w *harness.World, offset int64) *kgo.Client {
	return w.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{productionTopic: {0: kgo.NewOffset().At(offset)}}),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

func TestConsumerBeyondTheEndIsReset(t *testing.T) {
	w := startProduction(t, 1)
	if records := consumeAt(w, 100).PollFetches(w.Within()).Records(); len(records) == 0 || records[0].Offset != 0 {
		t.Errorf("the consumer was not reset to the start: %v", records)
	}
}

func TestNewReplicaStartsAtTheLeadersLogStartOffset(t *testing.T) {
	w := startProduction(t, 2)
	deleted := harness.Ask[*kmsg.DeleteRecordsResponse](w, &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: productionTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}},
	}}})
	if p := deleted.Topics[0].Partitions[0]; p.LowWatermark != 2 {
		t.Fatalf("DeleteRecords: %+v", p)
	}
	w.Move(productionTopic, []int32{2})
	w.AwaitISR(productionTopic, 2)
	w.MustHave(productionTopic, []string{"c"})
}

func TestBrokerWarnsIfItsControllerDeniesIt(t *testing.T) {
	harness.Soak(t)
	w := startProduction(t, 1)
	w.Node(101).Stop()
	w.Node(101).Use(harness.Release(t, "5fcbb13"))
	w.Node(101).Restart()
	consumer := consumeAt(w, 100)
	w.Logged(w.Node(1), `"api":"DescribeQuorum","acl":"Describe on the cluster"`)
	harness.MustRun(t, "acl", "add", "User:broker", "describe", "cluster", "-b", w.Node(1).Address)
	if records := consumer.PollFetches(w.Within()).Records(); len(records) == 0 {
		t.Error("the consumer was not reset after the ACL was granted")
	}
}

func TestControllerRegistersItsSecurityProtocol(t *testing.T) {
	w := startProduction(t, 1)
	var registration string
	w.Await("the controller's registration", func() bool {
		for registration = range strings.Lines(harness.MustRun(t, "metadata", "dump", w.Node(101).Data())) {
			if strings.Contains(registration, "REGISTER_CONTROLLER_RECORD") {
				return true
			}
		}
		return false
	})
	check.Contains(t, registration, `"securityProtocol":3`)
}

// The default of 30 s exceeds the patience of this test.
func TestForwardedRequestEndsAtTheRequestTimeout(t *testing.T) {
	w := startProduction(t, 1, "request.timeout.ms=500")
	w.Patience = 25 * time.Second
	w.Node(101).Signal(syscall.SIGSTOP)
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: productionTopic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1000")}},
	}}}
	resp, err := req.RequestWith(w.Within(), w.NewClient(kgo.RequestTimeoutOverhead(time.Minute)).SeedBrokers()[0])
	if err != nil || protocol.Error(resp.Resources[0].ErrorCode) != protocol.ErrRequestTimedOut {
		t.Errorf("%+v, %v", resp, err)
	}
}
