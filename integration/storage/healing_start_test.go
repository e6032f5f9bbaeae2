//go:build integration

package storage

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	startRecords = 100
	// deletedTo lies inside the second batch.
	deletedTo = 15
)

// withSmallSegments starts three brokers with a segment for each batch of ten records, and deletes the first records.
func withSmallSegments(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	t.Parallel()
	settings = append(settings, "min.insync.replicas=2", "log.retention.check.interval.ms=100", harness.WithMetrics)
	w := harness.NewWorld(t, harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 3), settings...),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	creation := requests.CreateTopics(requests.TopicOn(topic, [][]int32{{1, 2, 3}}, "internal.segment.bytes=1500"))
	created := harness.Ask[*kmsg.CreateTopicsResponse](w, creation).Topics[0]
	w.AwaitISR(topic, 1, 2, 3)
	// A producer may split a flush, so the batches are built here.
	for base := 0; base < startRecords; base += 10 {
		var records []batch.Record
		for i := range 10 {
			records = append(records, batch.Record{Value: fmt.Appendf(nil, "%0100d", base+i), Timestamp: time.Now().UnixMilli()})
		}
		req := requests.Produce(topic, created.TopicID, 0, requests.Batch(batch.Options{}, records...))
		if result := harness.AskAt[*kmsg.ProduceResponse](w, 1, req).Topics[0].Partitions[0]; result.ErrorCode != 0 {
			t.Fatalf("Produce: error %d", result.ErrorCode)
		}
	}
	deleted := harness.Ask[*kmsg.DeleteRecordsResponse](w, requests.DeleteRecords(topic, 0, deletedTo)).Topics[0].Partitions[0]
	if deleted.ErrorCode != 0 {
		t.Fatalf("DeleteRecords: error %d", deleted.ErrorCode)
	}
	w.Await("the removal of the first segments", func() bool { return beginsAt(w, 10, 1, 2, 3) })
	return w
}

// beginsAt reports whether the first segment file of each broker has a base offset.
func beginsAt(w *harness.World, base int, ids ...int32) bool {
	for _, id := range ids {
		if segments := w.Node(id).Segments(topic, 0); len(segments) == 0 || !strings.HasSuffix(segments[0], fmt.Sprintf("%020d.log", base)) {
			return false
		}
	}
	return true
}

// expectAllRecordsUnder3 lets broker 3 lead, and checks that every replica has the records that were not deleted.
func expectAllRecordsUnder3(w *harness.World) {
	w.T.Helper()
	w.AwaitISR(topic, 1, 2, 3)
	w.Move(topic, []int32{3, 1, 2})
	w.Await("broker 3 to lead", func() bool {
		electPreferred(w)
		return w.Leader(topic) == 3
	})
	w.Produce(topic, "last") // both followers have fetched from the new leader
	start := harness.Ask[*kmsg.ListOffsetsResponse](w, requests.ListOffsets(topic, -2, 0)).Topics[0].Partitions[0]
	if start.Offset != deletedTo {
		w.T.Fatalf("the partition starts at offset %d, want %d", start.Offset, deletedTo)
	}
	w.Consume(topic, startRecords-deletedTo+1)
	// Broker 3 may have appended the record just before it withdrew, which takes it out of the ISR.
	// It truncates that copy only when it fetches again, after its repair.
	w.AwaitISR(topic, 1, 2, 3)
	w.SameLogs(topic)
}

func replaceInFile(t *testing.T, path, old, changed string) {
	t.Helper()
	data := check.ReadFile(t, path)
	if !bytes.Contains(data, []byte(old)) {
		t.Fatalf("%s is %q", path, data)
	}
	check.NoError(t, os.WriteFile(path, bytes.Replace(data, []byte(old), []byte(changed), 1), 0o644))
}

func raiseStartCheckpoint(w *harness.World, n *harness.Node) {
	replaceInFile(w.T, n.Data("log-start-offset-checkpoint"), "t 0 15\n", "t 0 95\n")
}

func removeFirstSegment(w *harness.World, n *harness.Node) {
	check.NoError(w.T, os.Remove(n.Segments(topic, 0)[0]))
}

func TestFollowersLostStartStaysWithIt(t *testing.T) {
	for name, mistake := range map[string]func(*harness.World, *harness.Node){
		"a changed digit in the checkpoint": raiseStartCheckpoint,
		"a removed first segment":           removeFirstSegment,
		"a changed digit before an upgrade": func(w *harness.World, n *harness.Node) {
			raiseStartCheckpoint(w, n)
			check.NoError(w.T, os.RemoveAll(n.Data("klamm.log-starts")))
		},
		"a wrong retention for one start": func(w *harness.World, n *harness.Node) {
			n.Configure("log.retention.ms=1", "log.retention.bytes=1")
			n.Restart()
			w.AwaitISR(topic, 1, 2, 3)
			// Its retention has run once it has removed the records of a topic that it leads.
			w.CreateOn("own", []int32{3})
			w.Produce("own", "expired")
			w.Await("retention on broker 3", func() bool { return !strings.HasSuffix(n.Segments("own", 0)[0], "00.log") })
			n.Stop()
			n.Configure("log.retention.ms=-1", "log.retention.bytes=-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := withSmallSegments(t)
			n := w.Node(3)
			n.Stop()
			mistake(w, n)
			n.Restart()
			expectAllRecordsUnder3(w)
		})
	}
}

// No other replica runs that could tell the last leader where the log begins.
func TestLastLeadersLostStartStaysWithIt(t *testing.T) {
	for name, mistake := range map[string]func(*harness.World, *harness.Node){
		"a changed digit in the checkpoint": raiseStartCheckpoint,
		"a removed first segment":           removeFirstSegment,
	} {
		t.Run(name, func(t *testing.T) {
			w := withSmallSegments(t)
			for _, n := range w.Nodes {
				n.Stop()
			}
			mistake(w, w.Node(3))
			w.Node(3).Restart() // it is elected as it is unfenced
			w.Node(1).Restart()
			w.Node(2).Restart()
			expectAllRecordsUnder3(w)
		})
	}
}

func TestFollowersDeleteWhatTheLeadersRetentionRemoves(t *testing.T) {
	w := withSmallSegments(t)
	clustertest.Configure(w, kmsg.ConfigResourceTypeTopic, topic, "retention.ms=1")
	w.Await("the removal of all records", func() bool { return beginsAt(w, startRecords, 1, 2, 3) })
}

func TestFollowerOfAnEarlierReleaseStaysInSyncWithItsOwnRetention(t *testing.T) {
	w := withSmallSegments(t)
	n := w.Node(3)
	n.Stop()
	n.Use(harness.Release(t, "cd980a53"))
	n.Configure("log.retention.ms=1")
	n.Restart()
	w.Await("its own retention", func() bool { return beginsAt(w, startRecords, 3) })
	w.Node(2).Stop()
	w.AwaitISR(topic, 1, 3)
	// After its upgrade, it fetches the records again.
	w.Node(2).Restart()
	w.AwaitISR(topic, 1, 2, 3)
	n.Stop()
	n.Use(harness.Binary(t))
	n.Configure("log.retention.ms=-1")
	n.Restart()
	expectAllRecordsUnder3(w)
}

func TestDeletionByAgePausesWithoutAController(t *testing.T) {
	w := withSmallSegments(t)
	const paused = `klamm_problems{kind="retention_paused",severity="warning"}`
	// The second topic shows that the retention by size has run after the first one's records have expired.
	for name, config := range map[string]string{"aged": "retention.ms=1", "sized": "retention.bytes=0"} {
		w.CreateOn(name, []int32{1})
		clustertest.Configure(w, kmsg.ConfigResourceTypeTopic, name, config)
		w.Produce(name, "first")
	}
	removed := func(name string, count int) bool {
		return strings.HasSuffix(w.Node(1).Segments(name, 0)[0], fmt.Sprintf("%020d.log", count))
	}
	w.Controllers[0].Signal(syscall.SIGSTOP)
	awaitMetric(w, 1, paused, 1)
	w.Produce("aged", "second")
	// Each of these takes a pass of its own, so the middle one visits both topics after the record has expired.
	for i, value := range []string{"second", "third", "fourth"} {
		w.Produce("sized", value)
		w.Await("retention by size", func() bool { return removed("sized", 2+i) })
	}
	if removed("aged", 2) {
		t.Fatal("the broker has deleted records by age without current metadata")
	}
	w.Controllers[0].Signal(syscall.SIGCONT)
	awaitMetric(w, 1, paused, 0)
	w.Await("retention by age", func() bool { return removed("aged", 2) })
}

func TestOnlyVoterDeletesByAgeWhileTheOtherBrokerIsDown(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 2, "log.retention.check.interval.ms=100", "log.retention.ms=1"))
	w.CreateOn(topic, []int32{1})
	for i, fault := range []func(){
		func() {},
		func() { w.Node(2).Stop() },
		func() {
			w.Node(1).Stop()
			w.Node(1).Restart()
		},
	} {
		fault()
		w.Produce(topic, "expired")
		w.Await("the removal of the record", func() bool { return beginsAt(w, i+1, 1) })
	}
}

// damageUncommitted leaves the last leader with two uncommitted batches, of which the first is damaged. It ends
// all brokers in the given way, and starts them again.
func damageUncommitted(t *testing.T, end func(*harness.Node)) *harness.World {
	w := startWithValues(t, 3, "min.insync.replicas=2")
	end(w.Node(3))
	w.AwaitISR(topic, 1, 2)
	end(w.Node(2))
	w.AwaitISR(topic, 1)
	producer := w.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, value := range []string{"uncommitted-a", "uncommitted-b"} {
		check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
	end(w.Node(1))
	damage(w, 1, "uncommitted-a")
	for _, n := range w.Nodes {
		n.Restart()
	}
	return w
}

// After a crash, the broker does not know that it has acknowledged the batches.
func TestUncommittedDamageDoesNotStopRecovery(t *testing.T) {
	w := damageUncommitted(t, (*harness.Node).Kill)
	w.AwaitISR(topic, 1, 2, 3)
	w.Produce(topic, "next")
	w.MustHave(topic, append([]string{"next"}, values...))
	copies := check.Glob(t, w.Node(1).Data(topic+"-0", "*.corrupt"))
	if len(copies) != 1 || !bytes.Contains(check.ReadFile(t, copies[0]), []byte("uncommitted-b")) {
		t.Errorf("broker 1 keeps %v, want one copy of what it has truncated", copies)
	}
}

// After a clean shutdown it knows that, so the damage must not cost the intact batch.
func TestDamagedLeaderKeepsItsBacklogUntilTheDamageIsDiscarded(t *testing.T) {
	w := damageUncommitted(t, (*harness.Node).Stop)
	awaitMetric(w, 1, damaged, 1)
	expectCommand(w, "cluster health", false, "klamm partition discard-damage t/0")
	expectCommand(w, "partition discard-damage t/0 --yes", true, "1 replica(s)")
	w.AwaitISR(topic, 1, 2, 3)
	w.Produce(topic, "next")
	w.MustHave(topic, append([]string{"next", "uncommitted-b"}, values...))
}

func TestBrokerOfADynamicQuorumDeletesByAge(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartDynamic(t, 3, 0, 1, "log.retention.check.interval.ms=100", "log.retention.ms=1"))
	w.CreateOn(topic, []int32{1})
	w.Produce(topic, values...)
	w.Await("the removal of all records", func() bool { return beginsAt(w, len(values), 1) })
}

func TestDeletionUnderAnEarlierReleaseSurvivesItsCrashAndTheUpgrade(t *testing.T) {
	for name, end := range map[string]func(*harness.Node){"after a crash": (*harness.Node).Kill, "after a shutdown": (*harness.Node).Stop} {
		t.Run(name, func(t *testing.T) {
			w := withSmallSegments(t)
			use := func(binary string, end func(*harness.Node)) {
				for _, n := range w.Nodes {
					end(n)
					n.Use(binary)
				}
				for _, n := range w.Nodes {
					n.Restart()
				}
				w.AwaitISR(topic, 1, 2, 3)
			}
			use(harness.Release(t, "cd980a53"), end)
			w.Await("DeleteRecords", func() bool {
				return harness.Ask[*kmsg.DeleteRecordsResponse](w, requests.DeleteRecords(topic, 0, 55)).Topics[0].Partitions[0].ErrorCode == 0
			})
			w.Await("the removal of the segments", func() bool { return beginsAt(w, 50, 1, 2, 3) })
			use(harness.Binary(t), (*harness.Node).Kill)
			if got := len(w.Consume(topic, startRecords-55)); got != startRecords-55 {
				t.Errorf("%d records are read, want %d", got, startRecords-55)
			}
		})
	}
}

func TestEndOfTieringKeepsTheLeadersLocalRecords(t *testing.T) {
	w := withSmallSegments(t, "remote.log.storage.system.enable=true", "klamm.remote.url=file://"+t.TempDir(), "remote.log.manager.task.interval.ms=100")
	n := w.Node(3)
	n.Stop()
	n.Configure("log.local.retention.ms=1")
	n.Restart()
	clustertest.Configure(w, kmsg.ConfigResourceTypeTopic, topic, "remote.storage.enable=true")
	w.Await("local retention on broker 3", func() bool { return beginsAt(w, startRecords-10, 3) })
	// Broker 3 loses the records that it has only in the bucket, and cannot lead until it has fetched them again.
	nodelog.Expect(t, "moving its start back", "withdrawing replicas from leader elections")
	clustertest.Configure(w, kmsg.ConfigResourceTypeTopic, topic, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
	w.Await("broker 3 to fetch the records again", func() bool { return beginsAt(w, 10, 3) })
	expectAllRecordsUnder3(w)
}
