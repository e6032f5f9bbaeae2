//go:build integration

package storage

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

var (
	kills    = flag.Int("kills", 20, "how often TestKillUnderLoad ends the node")
	killSeed = flag.Uint64("kill-seed", 0, "what TestKillUnderLoad draws from (0: anything)")
)

// codecOf are the codecs of the partitions that are written to.
var codecOf = []kgo.CompressionCodec{
	kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
}

// A node is killed repeatedly (-kills times), sometimes while it starts or stops, and sometimes it
// is shut down cleanly. Meanwhile idempotent producers write in every codec, and a group with
// changing members reads. Other clients commit and delete offsets, and create, change and delete
// topics. DeleteRecords and retention trim the logs, and segments roll constantly. Nothing
// acknowledged may be lost or duplicated, and nothing deleted may return.
//
// A kill keeps the page cache, so the tests with a crashing file system (storage, metadata/replay,
// raftlog) check the syncs. This test finds a response that is sent before its data is written, and
// a start that misreads the files.
func TestKillUnderLoad(t *testing.T) {
	t.Parallel()
	seed := *killSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-kills %d -kill-seed %d", *kills, seed)
	rnd := rand.New(rand.NewPCG(seed, 0))

	n := harness.Start(t,
		"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3",
		"log.retention.check.interval.ms=150", "log.segment.delete.delay.ms=100",
		"log.flush.offset.checkpoint.interval.ms=200", "log.flush.start.offset.checkpoint.interval.ms=200",
		"metadata.log.max.record.bytes.between.snapshots=20000")
	t.Cleanup(func() {
		if t.Failed() { // the end of the log shows only the consequences
			path := filepath.Join(os.TempDir(), fmt.Sprintf("klamm-kill-%d.log", seed))
			t.Logf("the node's log is in %s: %v", path, os.WriteFile(path, []byte(n.Log()), 0o644))
		}
	})
	partitions := int32(len(codecOf))
	clustertest.CreateTopic(n.World(), "killed", partitions, "segment.ms=1000")
	clustertest.CreateTopic(n.World(), "retained", 1, "segment.ms=100", "retention.bytes=50000")
	var writers []*writer
	for p, codec := range codecOf {
		writers = append(writers, newWriterOf(t, n.Address, "killed", []int32{int32(p)}, 500*time.Microsecond,
			kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(10)))
	}
	retained := newWriterOf(t, n.Address, "retained", []int32{0}, 200*time.Microsecond, kgo.ProducerLinger(0), kgo.MaxBufferedRecords(100))
	g := newReaders(t, n.Address, "killed", partitions)
	k := startKeepers(t, n, seed, writers)

	for i := range *kills {
		// Each incarnation must accept some records before it ends.
		writers[rnd.IntN(len(writers))].waitForMore(t, 1+rnd.IntN(100))
		retained.waitForMore(t, 50)
		if i%10 == 5 {
			g.change(rnd)
			g.waitForCommits(1000)
		}
		k.waitForMore(10)
		time.Sleep(time.Duration(rnd.IntN(100)) * time.Millisecond)
		end(n, rnd)
		n.Restart()
		if t.Failed() {
			t.Fatalf("after %d kills", i+1)
		}
	}
	k.stop()
	total := 0
	var ends []int64
	for p, w := range writers {
		w.waitForMore(t, 100)
		acked := w.stop(t)[int32(p)]
		checkProducer(t, n.Address, "killed", int32(p), w)
		ends = append(ends, n.World().Ends("killed")[p])
		checkLog(t, clustertest.Read(n.World(), "killed", int32(p), int(ends[p])), acked)
		total += len(acked)
	}
	acked := retained.stop(t)[0]
	start, end := bounds(t, n.Address, "retained", 0)
	checkLog(t, readRetained(t, n.Address, "retained", end), acked)
	if start == 0 {
		t.Error("retention has deleted nothing")
	}
	g.finish(n.World(), ends)
	t.Logf("%d kills, %d records acknowledged and %d of them deleted by retention, %d other changes: all there", *kills, total+len(acked), start, k.total())
}

// end stops or kills the node in a random way.
func end(n *harness.Node, rnd *rand.Rand) {
	switch rnd.IntN(10) {
	case 0: // a clean shutdown
		n.Stop()
	case 1: // in the middle of a stop
		n.Signal(syscall.SIGTERM)
		time.Sleep(time.Duration(rnd.IntN(50)) * time.Millisecond)
		n.Kill()
	case 2, 3: // and again during the start after it
		n.Kill()
		n.Launch()
		time.Sleep(time.Duration(rnd.IntN(150)) * time.Millisecond)
		n.Kill()
	default:
		n.Kill()
	}
}

// checkLog compares a partition with the acknowledged records, from its first offset on.
func checkLog(t *testing.T, recs []*kgo.Record, acked []int64) {
	t.Helper()
	seen := make(map[int]int64, len(recs))
	last := -1
	for _, r := range recs {
		seq, err := strconv.Atoi(strings.TrimSpace(string(r.Value)))
		if err != nil {
			t.Fatalf("partition %d, offset %d: %v", r.Partition, r.Offset, err)
		}
		if at, twice := seen[seq]; twice {
			t.Fatalf("partition %d: record %d is at offset %d and %d", r.Partition, seq, at, r.Offset)
		}
		if seq != last+1 && last >= 0 {
			t.Fatalf("partition %d: record %d at offset %d comes after %d", r.Partition, seq, r.Offset, last)
		}
		seen[seq], last = r.Offset, seq
	}
	if len(recs) == 0 {
		t.Fatal("the log is empty")
	}
	for seq, offset := range acked {
		if at, ok := seen[seq]; offset >= recs[0].Offset && (!ok || at != offset) {
			t.Fatalf("partition %d: record %d was acknowledged at offset %d and is at %d (there: %v); the log has %d records", recs[0].Partition, seq, offset, at, ok, len(recs))
		}
	}
}

// readRetained reads a topic's first partition up to an end, while retention may still
// advance its start. It returns the records after the last gap that retention explains.
func readRetained(t *testing.T, address, topic string, end int64) (recs []*kgo.Record) {
	t.Helper()
	c := clustertest.NewClient(t, address, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	for next, ctx := int64(0), within(t, patience); next < end; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read %s-0 at offset %d of %d: %v", topic, next, end, err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != next {
				if start, _ := bounds(t, address, topic, 0); r.Offset < next || r.Offset > start {
					t.Fatalf("%s-0 starts at offset %d and has offset %d in place of %d", topic, start, r.Offset, next)
				}
				recs = nil
			}
			recs, next = append(recs, r), r.Offset+1
		}
	}
	return recs
}

// patience bounds what a test waits for.
const patience = 60 * time.Second

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}
