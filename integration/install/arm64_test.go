//go:build integration

package install

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

var withARM64 = flag.Bool("arm64", false, "run the tests that build klamm for arm64, and run it under QEMU")

const emulator = "qemu-aarch64-static"

var buildARM64 = sync.OnceValues(func() (string, error) {
	binary, err := filepath.Abs(checkout + "/bin/klamm-arm64")
	if err != nil {
		return "", err
	}
	if out, err := exec.Command("env", "GOARCH=arm64", "make", "-C", checkout, "build", "BIN="+binary).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build for arm64: %w\n%s", err, out)
	}
	return binary, nil
})

// emulated returns a program that runs the binary for arm64.
func emulated(t *testing.T) string {
	t.Helper()
	if !*withARM64 {
		t.Skip("the soak part arm64 runs this test")
	}
	harness.Need(t, emulator, "apt-get install qemu-user-static")
	binary, err := buildARM64()
	check.NoError(t, err)
	program := filepath.Join(t.TempDir(), "klamm")
	check.NoError(t, os.WriteFile(program, fmt.Appendf(nil, "#!/bin/sh\nexec %s %q \"$@\"\n", emulator, binary), 0o755))
	version, err := exec.Command(program, "version").CombinedOutput()
	check.NoError(t, err)
	check.Contains(t, string(version), "arm64")
	return program
}

func TestARM64FollowsTheTutorial(t *testing.T) {
	output := followOnOneMachine(t, "start/tutorial.md", fmt.Sprintf(`ln -sf %q "$WORK/bin/klamm"`, emulated(t)))
	check.ContainsWords(t, output, "running brokers 1,2,3", "broker 3: process gone")
}

// startOnARM64 starts a cluster in which the first nodes are emulated.
func startOnARM64(t *testing.T, emulatedNodes, nodes int) *harness.World {
	t.Helper()
	program := emulated(t)
	cluster := harness.ConfiguredCluster(t, harness.Klamm, nodes, fmt.Sprint("offsets.topic.replication.factor=", nodes))
	for i, n := range cluster.Nodes {
		if i < emulatedNodes {
			n.Use(program)
		}
		n.Format()
	}
	cluster.Restart()
	w := harness.NewWorld(t, cluster)
	w.Patience = patience
	return w
}

// compressible returns distinct values that are long enough for the codecs' assembly code.
func compressible(label string, count int) (values []string) {
	for i := range count {
		values = append(values, strings.Repeat(fmt.Sprint(label, " ", i*i, ";"), 1+i%200))
	}
	return values
}

// The node decompresses what a client on amd64 has compressed, and compresses it for that client with another codec.
func TestARM64ConvertsBetweenAllCodecs(t *testing.T) {
	w := startOnARM64(t, 1, 1)
	names := []string{"gzip", "snappy", "lz4", "zstd"} // in the order of their numbers
	for i, codec := range []kgo.CompressionCodec{kgo.ZstdCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()} {
		topic, values := names[i], compressible(names[i], 500)
		w.CreateOn(topic, []int32{1})
		w.SetTopicConfigs(topic, "compression.type="+topic)
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
		}
		check.NoError(t, w.NewClient(kgo.ProducerBatchCompression(codec)).ProduceSync(w.Within(), records...).FirstErr())
		w.MustHave(topic, values)
		check.Equal(t, "the stored codec of "+topic, int(w.ReplicaRecords(1, topic, false)[0].Attrs.CompressionType()), i+1)
	}
}

func TestARM64RestartsAfterAKill(t *testing.T) {
	w := startOnARM64(t, 1, 1)
	w.CreateOn("orders", []int32{1})
	values := compressible("order", 1000)
	w.Produce("orders", values...)
	w.Commit("billing", "orders", 400)
	w.Nodes[0].Kill()
	w.Nodes[0].Restart()
	w.MustHave("orders", values)
	check.Equal(t, "the group's offset", w.Committed("billing"), 400)
	harness.MustRun(t, "cluster", "health", "--wait", "1m", "-b", w.Nodes[0].Address)
}

func TestARM64AndAMD64FormOneCluster(t *testing.T) {
	w := startOnARM64(t, 2, 3)
	w.CreateOn("orders", []int32{1, 3, 2})
	var values []string
	// Each kill moves the leadership to the other architecture.
	for round, leader := range []*harness.Node{w.Nodes[0], w.Nodes[2]} {
		more := compressible(strconv.Itoa(round), 300)
		w.Produce("orders", more...)
		values = append(values, more...)
		leader.Kill()
		w.MustHave("orders", values)
		leader.Restart()
		w.AwaitISR("orders", 1, 2, 3)
	}
	w.SameLogs("orders")
	w.SameMetadata(w.Nodes...)
}
