//go:build integration

package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

const agedTopic = "aged"

// gateOrSoak selects a size.
func gateOrSoak[T any](gate, soak T) T {
	if harness.Soaking() {
		return soak
	}
	return gate
}

// parallelInGate lets only the small sizes share the machine, because the others take up to 10 GB of disk.
func parallelInGate(t *testing.T) {
	if !harness.Soaking() {
		t.Parallel()
	}
}

// startToAge starts a node with an empty topic.
func startToAge(t *testing.T, partitions int32) (*harness.Node, *harness.World) {
	t.Helper()
	n := harness.New(t, aged.Settings...)
	n.Configure("offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	n.Restart()
	w := n.World(kgo.MetadataMinAge(10 * time.Millisecond))
	clustertest.CreateTopic(w, agedTopic, partitions)
	mustEndAt(w, 0)
	return n, w
}

// mustEndAt waits until all partitions are served, and checks their high watermarks.
func mustEndAt(w *harness.World, want int64) {
	w.T.Helper()
	for partition, end := range w.Ends(agedTopic) {
		if end != want {
			w.T.Fatalf("partition %d ends at offset %d, want %d", partition, end, want)
		}
	}
}

func ioOf(t *testing.T, n *harness.Node) aged.IO {
	t.Helper()
	counts, err := aged.IOOf(n.PID())
	check.NoError(t, err)
	return counts
}

func bytesAtMost(t *testing.T, what string, got, limit int64) {
	t.Helper()
	report := t.Logf
	if got > limit {
		report = t.Errorf
	}
	report("%s: %.1f MiB, limit %.1f MiB", what, float64(got)/(1<<20), float64(limit)/(1<<20))
}

// This checks package aged itself, so Kafka passes it too.
func TestAgedNodeServesTheGeneratedState(t *testing.T) {
	harness.Soak(t)
	const transactions, lastOffset = 100_000, 12_000
	n, w := startToAge(t, 1)
	w.Commit("readers", agedTopic, 0)
	producer := txntest.Start(w, "writer", txntest.V2)
	n.Stop()
	aged.ExpireMetadata(w)
	log, err := aged.Generate(t.TempDir(), 1<<20, aged.Transactions(transactions))
	check.NoError(t, err)
	check.NoError(t, log.Link(n.Data(), agedTopic))
	offsets := aged.MustGenerate(t, aged.OffsetCommits("readers", agedTopic, 100, lastOffset))
	check.NoError(t, offsets.Copy(n.Data(), "__consumer_offsets"))
	states := aged.MustGenerate(t, aged.TransactionStates("writer", 800_000))
	check.NoError(t, states.Copy(n.Data(), "__transaction_state"))

	n.Restart()
	check.Equal(t, "committed offset", clustertest.CommittedOffsets(w, "readers", agedTopic, 1)[0], lastOffset)
	check.Equal(t, "transaction state", producer.State(), "CompleteCommit")
	var committed []string
	for i := range transactions {
		if !aged.Aborted(i) {
			committed = append(committed, strconv.Itoa(i))
		}
	}
	txntest.MustHaveCommitted(w, agedTopic, committed...)
}

func TestAgedNodeIdlesInTheMemoryOfAnEmptyOne(t *testing.T) {
	parallelInGate(t)
	log := aged.MustGenerate(t, aged.Records(gateOrSoak(64<<20, 500<<20)))
	limits := gateOrSoak(map[int32]int64{150: 64 << 20}, map[int32]int64{400: 100 << 20, 4000: 200 << 20})
	for partitions, limit := range limits {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			n, w := startToAge(t, partitions)
			n.Stop()
			check.NoError(t, log.Link(n.Data(), agedTopic))
			for _, after := range []string{"a clean shutdown", "a crash"} {
				n.Restart()
				mustEndAt(w, log.LEO)
				bytesAtMost(t, "RSS after "+after, n.Usage().RSS, limit)
				bytesAtMost(t, "read after "+after, ioOf(t, n).Read, int64(partitions)*256<<10)
				if t.Failed() {
					return // the recovery might read terabytes
				}
				n.Kill()
			}
		})
	}
}

// The node writes these records itself, so only its own resume points can spare it the scan.
func TestAgedCrashCostsOnlyTheRecentWrites(t *testing.T) {
	parallelInGate(t)
	const batchBytes = 64 << 10 // enough for a resume point
	partitions, batches := gateOrSoak[int32](2, 24), gateOrSoak[int64](256, 5120)
	n, w := startToAge(t, partitions)
	id := clustertest.TopicID(w, agedTopic)
	writeToAll := func(bytes int) {
		records := requests.Batch(batch.Options{}, batch.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, bytes)})
		for partition := range partitions {
			resp := harness.AskAt[*kmsg.ProduceResponse](w, 1, requests.Produce(agedTopic, id, partition, records))
			check.Equal(t, "error of Produce", protocol.Error(resp.Topics[0].Partitions[0].ErrorCode), protocol.None)
		}
	}
	for range batches {
		writeToAll(batchBytes)
	}
	aged.AwaitResumePoints(t, n, agedTopic, batches)
	writeToAll(100)

	n.Kill()
	n.Restart()
	mustEndAt(w, batches+1)
	bytesAtMost(t, "read after the crash", ioOf(t, n).Read, gateOrSoak[int64](4<<20, 64<<20))
}

// A start that read the changed byte would cut the log there, and replace it with the snapshot.
func TestAgedMetadataLogIsNotReadBelowItsSnapshot(t *testing.T) {
	t.Parallel()
	n := harness.New(t, "metadata.max.idle.interval.ms=1", "metadata.log.max.record.bytes.between.snapshots=10000")
	n.Restart()
	w, dir := n.World(), n.Data(protocol.MetadataTopic+"-0")
	clustertest.CreateTopic(w, agedTopic, 1)
	w.Await("several snapshots", func() bool {
		ids, _ := snapshot.Checkpoints(vfs.OS(), dir)
		return len(ids) > 0 && ids[0].Offset > 400
	})
	n.Kill()
	path := filepath.Join(dir, segment.FileName(0, segment.LogSuffix))
	changed := check.ReadFile(t, path)
	changed[bytes.Index(changed, []byte(agedTopic))] ^= 1
	check.WriteFile(t, path, changed)
	harness.MustRun(t, "metadata", "digest", dir)
	_, err := inspect.LoadQuorum(dir) // as klamm metadata recover does
	check.NoError(t, err)
	n.Restart()
	mustEndAt(w, 0)
	check.Equal(t, "the start has kept the old records", bytes.HasPrefix(check.ReadFile(t, path), changed[:len(changed)/2]), true)

	// Once a read has found the damage, the next start does replace the log.
	history := []string{"metadata", "history", "-b", n.Address, "topics/" + agedTopic}
	w.Await("the node to find the damage", func() bool {
		harness.Run(t, append(history, "--timeout", "500ms")...)
		_, err := os.Stat(sidefile.Rescan.Path(dir))
		return err == nil
	})
	n.Kill()
	n.Restart()
	check.Contains(t, harness.MustRun(t, history...), agedTopic)
}

// memoryCap is that of the smallest supported node.
const memoryCap = 512 << 20

func capMemory(t *testing.T, n *harness.Node) {
	t.Helper()
	n.Wrap(harness.Need(t, "prlimit", "apt-get install util-linux"), fmt.Sprint("--data=", memoryCap))
}

// Go cannot run under a cap that the gate's sizes would reach, so the peak RSS has a limit too.
func TestAgedNodeRecoversUnderItsMemoryCap(t *testing.T) {
	parallelInGate(t)
	partitions := gateOrSoak[int32](12, 24)
	log := aged.MustGenerate(t, aged.Transactions(gateOrSoak(100_000, 1_000_000)))
	for name, crash := range map[string]aged.Crash{
		"after a release":         {},
		"after Kafka":             {Kafka: true},
		"without high watermarks": {NoHighWatermarks: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, w := startToAge(t, partitions)
			n.Kill()
			check.NoError(t, log.Link(n.Data(), agedTopic))
			check.NoError(t, log.Imitate(crash, n.Data(), agedTopic))
			capMemory(t, n)
			n.Restart()
			mustEndAt(w, log.LEO)
			check.Equal(t, "last stable offset", txntest.LastStableOffset(w, agedTopic, 0), log.LEO)
			bytesAtMost(t, "peak RSS", n.Usage().Peak, gateOrSoak[int64](72<<20, 128<<20))
			if t.Failed() {
				return
			}

			aged.AwaitResumePoints(t, n, agedTopic, log.LEO)
			n.Kill()
			n.Restart()
			mustEndAt(w, log.LEO)
			bytesAtMost(t, "read after a second crash", ioOf(t, n).Read, int64(partitions)*512<<10)
		})
	}
}

// A recovery keeps the latest expired producers of each log, because it cannot trust their
// timestamps. They must neither exhaust the memory nor keep new producers out.
func TestAgedRecoveryLeavesRoomForNewProducers(t *testing.T) {
	harness.Soak(t)
	const partitions = 24
	log := aged.MustGenerate(t, aged.ExpiredProducers(70_000), aged.Records(64<<10))
	n, w := startToAge(t, partitions)
	n.Kill()
	check.NoError(t, log.Copy(n.Data(), agedTopic))
	check.NoError(t, log.Imitate(aged.Crash{}, n.Data(), agedTopic))
	capMemory(t, n)
	n.Restart()
	mustEndAt(w, log.LEO)
	bytesAtMost(t, "peak RSS", n.Usage().Peak, 128<<20)

	id := clustertest.TopicID(w, agedTopic)
	producer := harness.Ask[*kmsg.InitProducerIDResponse](w, kmsg.NewPtrInitProducerIDRequest())
	check.Equal(t, "error of InitProducerId", protocol.Error(producer.ErrorCode), protocol.None)
	header := batch.Options{Producer: &batch.Producer{ID: producer.ProducerID}}
	records := requests.Batch(header, batch.Record{Timestamp: time.Now().UnixMilli()})
	for partition := range int32(partitions) {
		w.Await("room for a new producer", func() bool { // a background task makes it
			resp := harness.AskAt[*kmsg.ProduceResponse](w, 1, requests.Produce(agedTopic, id, partition, records))
			return resp.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
}
