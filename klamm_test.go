package klamm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/base/scratch"
	"github.com/klamm/klamm/protocol/client"
)

func start(t testing.TB, cfg Config) *Node {
	t.Helper()
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stop(t, n) })
	return n
}

func stop(t testing.TB, n *Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

// use calls do with a client of the node, and closes the client.
func use(t *testing.T, n *Node, do func(*kadm.Client) error) {
	t.Helper()
	c, err := kadm.NewOptClient(kgo.SeedBrokers(n.Addrs()...))
	if err == nil {
		err = do(c)
		c.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T, n *Node, topic string) {
	t.Helper()
	use(t, n, func(c *kadm.Client) error {
		_, err := c.CreateTopic(t.Context(), -1, -1, nil, topic)
		return err
	})
}

// partitions returns the partition count of each topic.
func partitions(t *testing.T, n *Node) map[string]int {
	t.Helper()
	counts := make(map[string]int)
	use(t, n, func(c *kadm.Client) error {
		topics, err := c.ListTopics(t.Context())
		for name, topic := range topics {
			counts[name] = len(topic.Partitions)
		}
		return err
	})
	return counts
}

// footprint is what nodes must leave unchanged in their process.
type footprint struct {
	goroutines, descriptors int
	memoryLimit             int64
	logLevel                zerolog.Level
}

func measure(t *testing.T) footprint {
	dir, err := os.Open("/dev/fd")
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	// On macOS, ReadDir fails at the descriptor of a kqueue (golang/go#80143).
	open, err := dir.Readdirnames(-1)
	if err != nil {
		t.Fatal(err)
	}
	return footprint{runtime.NumGoroutine(), len(open), debug.SetMemoryLimit(-1), zerolog.GlobalLevel()}
}

// expectNoTrace fails the test if its nodes leave anything behind.
func expectNoTrace(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	// A finalizer would close a leaked file.
	gc := debug.SetGCPercent(-1)
	measure(t) // starts the runtime's poller, which has descriptors
	before := measure(t)
	t.Cleanup(func() {
		defer debug.SetGCPercent(gc)
		if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
			t.Errorf("temporary files remain: %v, %v", left, err)
		}
		// A goroutine that has signalled its end is still counted for a moment.
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			after := measure(t)
			if after.goroutines = max(after.goroutines, before.goroutines); after == before {
				return
			} else if time.Now().After(deadline) {
				stacks := make([]byte, 1<<20)
				t.Fatalf("before %+v, after %+v\n%s", before, after, stacks[:runtime.Stack(stacks, true)])
			}
		}
	})
}

func TestNodesShareAProcessAndLeaveNothingBehind(t *testing.T) {
	expectNoTrace(t)
	var log bytes.Buffer
	a, b := start(t, Config{Log: &log}), start(t, Config{Settings: map[string]string{"num.partitions": "3"}})
	create(t, a, "a")
	create(t, b, "b")
	if got := fmt.Sprint(partitions(t, a), partitions(t, b)); got != "map[a:1] map[b:3]" {
		t.Errorf("the nodes have %s", got)
	}
	conn, err := client.Dial(t.Context(), a.Addrs()[0], client.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Request(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: new("ERROR")}},
	}}}); err != nil {
		t.Fatal(err)
	}
	stop(t, a)
	if text := log.String(); !strings.Contains(text, "accepts connections") || strings.Contains(text, "controlled shutdown done") {
		t.Errorf("expected info lines until the level was raised:\n%s", text)
	}
}

func TestSmallestNodeServesTransactionsAndGroups(t *testing.T) {
	expectNoTrace(t)
	n := start(t, Config{MemoryBytes: minMemoryBytes, OpenFiles: minOpenFiles, Settings: map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
	}})
	create(t, n, "t")
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addrs()...), kgo.TransactionalID("id"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	value := bytes.Repeat([]byte("x"), 900_000)
	if err := errors.Join(c.BeginTransaction(), c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr(), c.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	if fetches := c.PollFetches(t.Context()); fetches.NumRecords() != 1 || !bytes.Equal(fetches.Records()[0].Value, value) {
		t.Errorf("consumed %d records: %v", fetches.NumRecords(), fetches.Err())
	}
}

func TestGivenDirectoryOutlivesTheNode(t *testing.T) {
	dir := t.TempDir()
	first := start(t, Config{Dir: dir})
	create(t, first, "kept")
	if _, err := Start(t.Context(), Config{Dir: dir}); err == nil {
		t.Error("two nodes run on one directory")
	}
	stop(t, first)
	if got := partitions(t, start(t, Config{Dir: dir})); got["kept"] != 1 {
		t.Errorf("after a restart there are %v", got)
	}
}

func TestWrongSettingsAreNamedAsSettings(t *testing.T) {
	for key, want := range map[string]string{
		"num.partition":  "Config.Settings: num.partition: unknown key; did you mean num.partitions?",
		"num.partitions": "Config.Settings: num.partitions=many: Invalid value",
	} {
		if _, err := Start(t.Context(), Config{Settings: map[string]string{key: "many"}}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestFailedStartLeavesNothingBehind(t *testing.T) {
	expectNoTrace(t)
	for want, cfg := range map[string]Config{
		"did you mean num.partitions": {Settings: map[string]string{"num.partition": "3"}},
		"num.partitions":              {Settings: map[string]string{"num.partitions": "many"}},
		"klamm.metrics.listener":      {Settings: map[string]string{"klamm.metrics.listener": start(t, Config{}).Addrs()[0]}},
		"Config.Listen":               {Listen: "here"},
		"Config.Dir":                  {Dir: "docs"},
		"Config.MemoryBytes":          {MemoryBytes: 1},
	} {
		if _, err := Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", cfg, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Start(ctx, Config{}); !errors.Is(err, context.Canceled) {
		t.Errorf("with a cancelled context: %v", err)
	}
}

func TestDirectoryIsUsableAfterAFailedStart(t *testing.T) {
	root := t.TempDir()
	expectNoTrace(t)
	taken := start(t, Config{}).Addrs()[0]
	for want, settings := range map[string]map[string]string{
		"klamm.metrics.listener": {"klamm.metrics.listener": taken},
		"klamm.audit.log":        {"klamm.audit.log": root},
		"listener CONTROLLER":    {"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + taken},
	} {
		dir := filepath.Join(root, want)
		if _, err := Start(t.Context(), Config{Dir: dir, Settings: settings}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", settings, err, want)
		}
		stop(t, start(t, Config{Dir: dir}))
	}
}

func TestSharesStayWithinTheProcess(t *testing.T) {
	l := &ledger{detect: func() resources.Limits { return resources.Limits{MemoryBytes: 1 << 30, Descriptors: 2048} }}
	for range 11 {
		if _, err := l.claim(0, 0); err != nil {
			t.Fatal(err)
		}
	}
	last, err := l.claim(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.claim(0, 0); err == nil || !strings.Contains(err.Error(), "Config.MemoryBytes") {
		t.Errorf("a thirteenth sixteenth: %v", err)
	}
	l.release(last)
	if _, err := l.claim(0, 129); err == nil || !strings.Contains(err.Error(), "Config.OpenFiles") {
		t.Errorf("more files than are left: %v", err)
	}
	if _, err := l.claim(0, 128); err != nil {
		t.Errorf("after a release: %v", err)
	}
}

// BenchmarkStart measures the time until a node on a new directory serves.
func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		n := start(b, Config{})
		b.StopTimer()
		stop(b, n)
		b.StartTimer()
	}
}

func TestOnlyATemporaryDirectoryGoesWithoutSyncs(t *testing.T) {
	temporary, kept := start(t, Config{}), start(t, Config{Dir: t.TempDir()})
	if !scratch.Contains(temporary.Dir()) || scratch.Contains(kept.Dir()) {
		t.Error("the syncs are not skipped for the temporary directory alone")
	}
	stop(t, temporary)
	if scratch.Contains(temporary.Dir()) {
		t.Error("a later directory with this name would not be synced")
	}
}
