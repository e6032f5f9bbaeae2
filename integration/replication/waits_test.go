//go:build integration

package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// endless is longer than a test may run, so a request that only its timeout ends fails the test.
const (
	endless   = time.Hour
	endlessMs = int32(endless / time.Millisecond)
)

func TestNothingWaitsForABrokerThatIsDown(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*harness.Node){"stopped": (*harness.Node).Stop, "killed": (*harness.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := grouptest.Settings("min.insync.replicas=2")
			for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
				settings = append(settings, topic+".replication.factor=3", topic+".num.partitions=3")
			}
			w := harness.NewWorld(t, harness.StartDynamic(t, 1, 1, 3, settings...))
			w.CreateOn("t", []int32{1, 2, 3})
			w.AwaitISR("t", 1, 2, 3)
			w.Produce("t", "first")
			grouptest.Configure(w, "shared", "share.auto.offset.reset", "earliest")
			requestRecordsDuring(w, func() { end(w.Node(3)) })
			w.AwaitISR("t", 1, 2)
			useCoordinators(w)
			runWaitingCommands(w)
		})
	}
}

// startAtLeader sends a request to broker 1 on a new connection. The result waits for the response.
func startAtLeader[R kmsg.Response](w *harness.World, req kmsg.Request) func() R {
	var resp kmsg.Response
	leader, ctx, done := w.NewClient(kgo.ProduceRequestTimeout(endless)).Broker(1), w.Within(), make(chan error, 1)
	go func() {
		var err error
		resp, err = leader.RetriableRequest(ctx, req)
		done <- err
	}()
	return func() R {
		w.T.Helper()
		if err := <-done; err != nil {
			w.T.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
		}
		return resp.(R)
	}
}

// requestRecordsDuring starts a fetch before a follower's outage, and writes just after its
// beginning, when the follower may still be in the ISR.
func requestRecordsDuring(w *harness.World, outage func()) {
	id := clustertest.TopicID(w, "t")
	fetch := requests.Fetch("t", id, requests.From(0, 1))
	fetch.MinBytes, fetch.MaxWaitMillis = 1, endlessMs
	fetched := startAtLeader[*kmsg.FetchResponse](w, fetch)
	outage()

	deletion := requests.DeleteRecords("t", 0, 1)
	deletion.TimeoutMillis = endlessMs
	deleted := startAtLeader[*kmsg.DeleteRecordsResponse](w, deletion)
	produce := requests.Produce("t", id, 0, requests.Batch(batch.Options{}, batch.Record{Timestamp: time.Now().UnixMilli()}))
	produced := startAtLeader[*kmsg.ProduceResponse](w, produce)
	check.Equal(w.T, "the error of Produce", protocol.Error(produced().Topics[0].Partitions[0].ErrorCode), protocol.None)
	check.Equal(w.T, "the low watermark", deleted().Topics[0].Partitions[0].LowWatermark, 1)
	check.Equal(w.T, "the high watermark", fetched().Topics[0].Partitions[0].HighWatermark, 2)

	list := requests.ListOffsets("t", 0, 0)
	list.TimeoutMillis = endlessMs
	check.Equal(w.T, "the first offset", harness.Ask[*kmsg.ListOffsetsResponse](w, list).Topics[0].Partitions[0].Offset, 1)
}

// useCoordinators writes to the coordinators' topics, which all have a replica on the broker that is down.
func useCoordinators(w *harness.World) {
	sharer := grouptest.Join(w, grouptest.Share, "shared", "member", "t")
	grouptest.Settle(1, sharer)
	shared := startAtLeader[*kmsg.ShareFetchResponse](w, &kmsg.ShareFetchRequest{
		GroupID: &sharer.Group, MemberID: &sharer.ID,
		MaxWaitMillis: endlessMs, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: clustertest.TopicID(w, "t"), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	})
	check.Equal(w.T, "acquired ranges", len(shared().Topics[0].Partitions[0].AcquiredRecords), 1)

	classic := grouptest.JoinClassic(w, "classic", "t")
	classic.Settle(1)
	classic.Leave()
	consumer := grouptest.Join(w, grouptest.Consumer, "consumers", "member", "t")
	grouptest.Settle(1, consumer)
	consumer.Commit("t", 1)
	consumer.Leave()
	for _, version := range txntest.Protocols {
		p := txntest.Start(w, version.String(), version)
		p.Send("t", 0, "committed")
		p.SendOffset("consumers", "t", 2)
		p.Commit()
		p.AwaitState("CompleteCommit")
	}
	txntest.Start(w, "open", txntest.V2).Send("t", 0, "aborted")
}

// runWaitingCommands also covers the controller's requests, which get the command's timeout.
func runWaitingCommands(w *harness.World) {
	for _, command := range []string{
		"txn abort open --yes",
		"group reset-offsets consumers --to start --yes",
		"group delete consumers --yes",
		"topic delete-records t --before 2 --yes",
		"topic create u --replication-factor 3",
		"topic alter u --partitions 2 --yes",
		"topic delete u --yes",
		"partition move t/0 --to 2,1,3 --yes",
		"partition elect t --yes",
		"quorum add 102",
		"quorum remove 102",
	} {
		began := time.Now()
		args := append(strings.Fields(command), "--bootstrap-server", clustertest.Servers(w), "--timeout", endless.String())
		clustertest.Expect(w.T, "", args, 0)
		w.T.Logf("klamm %s took %v", command, time.Since(began).Round(time.Millisecond))
	}
}

func TestDecommissionNeedsNoPeriodicHeartbeat(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	c := harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k}, "broker.heartbeat.interval.ms=3600000", "broker.session.timeout.ms=14400000")
	w := harness.NewWorld(t, c)
	w.Await("broker 1 to know of broker 2", func() bool {
		return len(harness.AskAt[*kmsg.MetadataResponse](w, 1, kmsg.NewPtrMetadataRequest()).Brokers) == 2
	})
	harness.MustRun(t, "broker", "decommission", "2", "--yes", "--bootstrap-server", c.Node(1).Address)
	created := harness.Ask[*kmsg.CreateTopicsResponse](w, requests.CreateTopics(requests.Topic("t", 1, 2)))
	check.Equal(t, "a topic on both brokers", protocol.Error(created.Topics[0].ErrorCode), protocol.ErrInvalidReplicationFactor)
}
