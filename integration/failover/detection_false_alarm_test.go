//go:build integration

package failover

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
)

var stress = flag.Duration("stress", 0, "duration of TestStressRaisesNoFalseAlarm")

// The cores and the disk are saturated, 2% of all packets are lost, and about every three
// seconds a node is paused for one. No broker may be fenced and no leader may change.
func TestStressRaisesNoFalseAlarm(t *testing.T) {
	if *stress == 0 {
		t.Skip("it would starve other tests: run make soak PARTS=stress")
	}
	c, network := harness.StartHosts(t, 3, minISR)
	w := harness.NewWorld(t, c, kgo.ProducerBatchCompression(kgo.NoCompression()))
	w.Create("t", 6)
	w.AwaitISR("t", 1, 2, 3)
	w.SetTopicConfigs("t", "segment.bytes=16777216", "retention.bytes=67108864")
	elections := func() (n int) {
		for _, node := range w.Nodes {
			n += strings.Count(node.Log(), `"elected controller"`)
		}
		return n
	}
	before := elections()

	network.Lose(2)
	ctx, cancel := context.WithTimeout(t.Context(), *stress)
	defer cancel()
	var loads sync.WaitGroup
	repeat := func(load func()) {
		loads.Go(func() {
			for ctx.Err() == nil {
				load()
			}
		})
	}
	for range runtime.NumCPU() {
		repeat(func() {})
	}
	filler, block := filepath.Join(t.TempDir(), "filler"), make([]byte, 64<<20)
	repeat(func() {
		if err := writeAndSync(filler, block); err != nil {
			t.Error(err)
			cancel()
		}
	})
	var acked atomic.Int64
	for range 8 {
		repeat(func() {
			if w.Client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: block[:16<<10]}).FirstErr() == nil {
				acked.Add(1)
			}
		})
	}
	pauses := 0
	for rng := rand.New(rand.NewPCG(1, 2)); ctx.Err() == nil; pauses++ {
		node := w.Nodes[rng.IntN(3)]
		node.Signal(syscall.SIGSTOP)
		time.Sleep(time.Second)
		node.Signal(syscall.SIGCONT)
		time.Sleep(time.Second + time.Duration(rng.Int64N(int64(2*time.Second))))
	}
	loads.Wait()
	network.Heal()

	suspicions := 0
	for _, node := range w.Nodes {
		suspicions += strings.Count(node.Log(), "has stopped responding")
		for line := range strings.Lines(node.Log()) {
			if strings.Contains(line, "evicted a broker") || strings.Contains(line, `"fenced: `) || strings.Contains(line, "hangs") {
				t.Error(line)
			}
		}
	}
	for _, p := range w.Partitions("t") {
		if p.LeaderEpoch != 0 {
			t.Errorf("partition %d has leader epoch %d", p.Partition, p.LeaderEpoch)
		}
	}
	if n := elections() - before; n > 0 || acked.Load() == 0 {
		t.Errorf("%d controller elections and %d acknowledged records", n, acked.Load())
	}
	t.Logf("%d pauses, %d acknowledged records, %d suspicions of single brokers", pauses, acked.Load(), suspicions)
}

func writeAndSync(path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}
