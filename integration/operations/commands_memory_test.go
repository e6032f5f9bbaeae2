//go:build integration

package operations

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/base/pagetest"
	"github.com/klamm/klamm/protocol/batch"
)

// costlyRecords are equal records in one gzip batch, which take far more memory than it has bytes.
type costlyRecords struct {
	topic        string
	kind, schema string // a kind without a schema is a response that never ends
	count        int
	value        []byte
	zeros        int    // bytes that follow the value
	reason       string // why they are not decoded
}

func repeated(format string, count int) string {
	var text strings.Builder
	for i := 1; i <= count; i++ {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func costlyCases() []costlyRecords {
	const proto3 = `syntax = "proto3"; `
	lines := proto3 + "message Order { repeated Line lines = 1; } message Line {" + repeated("string f%[1]d = %[1]d;", 60) + "}"
	var nested []byte // reversed
	for range 20_000 {
		inner := binary.AppendUvarint([]byte("\x0a\x02/E\x12"), uint64(len(nested)))
		head := append(binary.AppendUvarint([]byte{0x0a}, uint64(len(inner)+len(nested))), inner...)
		slices.Reverse(head)
		nested = append(nested, head...)
	}
	nested = append(nested, 0)
	slices.Reverse(nested)
	doubled, previous := `"null"`, `"null"`
	for i := range 30 {
		doubled = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":%s}]}`, i, doubled, previous)
		previous = fmt.Sprintf(`"R%d"`, i)
	}
	const arrays = `{"type":"array","items":{"type":"array","items":"null"}}`
	nulls := func(count int) []byte {
		return slices.Concat(binary.AppendVarint(nil, int64(count)), bytes.Repeat([]byte("\x80\x40\x00"), count), []byte{0})
	}
	return []costlyRecords{
		{topic: "large-batch", count: 900, zeros: 1 << 20},
		{"default-values", "PROTOBUF", lines, 1, append([]byte{0}, bytes.Repeat([]byte("\x0a\x00"), 400_000)...), 0, "more than 32 MiB"},
		{"nested-any", "PROTOBUF", proto3 + `import "google/protobuf/any.proto"; message E { google.protobuf.Any a = 1; }`, 1, nested, 0, "100 levels deep"},
		{"arrays-of-nulls", "AVRO", arrays, 1, nulls(20_000), 0, "more than 32 MiB"},
		{"doubling-records", "AVRO", doubled, 1, nil, 0, "more than 32 MiB"},
		{"nested-schema", "PROTOBUF", strings.Repeat("message M{", 200_000) + strings.Repeat("}", 200_000), 1, []byte{0}, 0, "more than 2 MiB"},
		{"endless-response", "AVRO", "", 1, nil, 0, "more than 2 MiB"},
		{topic: "large-record", count: 1, zeros: 800 << 20, reason: "only the beginning"},
		// These are just within the limits.
		{topic: "largest-records", count: 8, zeros: 32<<20 - 100},
		{topic: "largest-in-console", count: 20, zeros: 8<<20 - 100},
		{topic: "largest-avro", kind: "AVRO", schema: arrays, count: 3, value: nulls(1600)},
		{topic: "largest-protobuf", kind: "PROTOBUF", schema: lines, count: 2, value: append([]byte{0}, bytes.Repeat([]byte("\x0a\x00"), 62_000)...)},
		{topic: "largest-schema", kind: "PROTOBUF", schema: proto3 + repeated("message M%d{}", 26_000), count: 1, value: []byte{0}},
	}
}

// produce never holds the records, because a child's peak memory includes that of its parent.
func (c costlyRecords) produce(s shell, schemaID int) {
	value := c.value
	if c.kind != "" {
		value = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(schemaID)), value...)
	}
	builder, zeros := batch.NewBuilder(batch.Options{Codec: batch.CodecGzip}), make([]byte, 64<<10)
	var records bytes.Buffer
	compressor := gzip.NewWriter(&records)
	for i := range c.count {
		builder.Append(batch.Record{Timestamp: time.Now().UnixMilli()})
		head := append(binary.AppendVarint([]byte{0, 0}, int64(i)), 1) // with a null key
		head = append(binary.AppendVarint(head, int64(len(value)+c.zeros)), value...)
		compressor.Write(append(binary.AppendVarint(nil, int64(len(head)+c.zeros+1)), head...))
		for left := c.zeros + 1; left > 0; left -= len(zeros) { // and no headers
			compressor.Write(zeros[:min(left, len(zeros))])
		}
	}
	header, err := builder.Build()
	check.NoError(s.T, err)
	check.NoError(s.T, compressor.Close())
	b := slices.Concat(header[:batch.HeaderSize], records.Bytes())
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-batch.FrameSize))
	b.SetCRC()
	clustertest.CreateTopic(s.World, c.topic, 1, "max.message.bytes=4000000")
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: c.topic, TopicID: clustertest.TopicID(s.World, c.topic), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}
	resp, err := req.RequestWith(s.Within(), s.manualClient().SeedBrokers()[0])
	check.NoError(s.T, err)
	check.Equal(s.T, "the error code", resp.Topics[0].Partitions[0].ErrorCode, 0)
}

type lineCount int

func (n *lineCount) Write(p []byte) (int, error) {
	*n += lineCount(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

func TestAnyRecordIsShownWithin256MiB(t *testing.T) {
	harness.Soak(t)
	const limit = 256 << 20
	s, cases := startNode(t), costlyCases()
	s.Patience = 5 * time.Minute
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		id, _ := strconv.Atoi(path.Base(req.URL.Path))
		if c := cases[id]; c.schema != "" {
			json.NewEncoder(w).Encode(map[string]string{"schemaType": c.kind, "schema": c.schema})
			return
		}
		for spaces, err := strings.Repeat(" ", 1<<16), error(nil); err == nil; {
			_, err = io.WriteString(w, spaces)
		}
	}))
	defer registry.Close()
	for id, c := range cases {
		c.produce(s, id)
		var peaks []int64
		toEnd := "-e --json"
		if c.count > 100 { // its JSON has gigabytes
			toEnd = "-e"
		}
		for _, options := range []string{toEnd, fmt.Sprintf(`-n %d --format %%V\n`, c.count)} {
			var lines lineCount
			var stderr strings.Builder
			cmd := s.command(fmt.Sprintf("topic consume %s --schema-registry %s %s", c.topic, registry.URL, options))
			cmd.Stdout, cmd.Stderr = &lines, &stderr
			peak, err := runForPeak(t, cmd)
			if int(lines) != c.count || !strings.Contains(stderr.String(), c.reason) || c.reason == "" && (err != nil || stderr.Len() > 0) {
				t.Fatalf("%s %s printed %d records, %v:\n%s", c.topic, options, lines, err, check.Clip(stderr.String()))
			}
			peaks = append(peaks, peak)
		}
		peaks = append(peaks, consolePeak(s, registry.URL, c))
		t.Logf("%-18s MiB: %3d to the end, %3d following, %3d console", c.topic, peaks[0]>>20, peaks[1]>>20, peaks[2]>>20)
		if slices.Max(peaks) > limit {
			t.Errorf("%s needs more than %d MiB", c.topic, limit>>20)
		}
	}
}

// runForPeak runs a command below GNU time. Linux counts a parent's memory towards its child's
// peak, and the test process can hold more than the limit.
func runForPeak(t *testing.T, cmd *exec.Cmd) (peak int64, _ error) {
	file := filepath.Join(t.TempDir(), "peak")
	cmd.Path = harness.Need(t, "time", "apt-get install time")
	cmd.Args = append([]string{"time", "--quiet", "--format=%M", "--output=" + file}, cmd.Args...)
	runErr := cmd.Run()
	kib, err := strconv.ParseInt(strings.TrimSpace(string(check.ReadFile(t, file))), 10, 64)
	check.NoError(t, err)
	return kib << 10, runErr
}

// consolePeak opens each page of the records eight times at once, in a new console.
func consolePeak(s shell, registry string, c costlyRecords) int64 {
	address := "localhost:" + harness.FreePort(s.T)
	cmd := s.command("console --timeout 1m --listen " + address + " --schema-registry " + registry)
	check.NoError(s.T, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	s.Await("the console", func() bool {
		status, _ := clustertest.Get("http://" + address + "/topics")
		return status == http.StatusOK
	})
	for _, page := range []string{"/records?from=start", "/search?", "/record?offset=0"} {
		var pages sync.WaitGroup
		for range 8 {
			pages.Go(func() {
				status, body := clustertest.Get("http://" + address + page + "&partition=0&name=" + c.topic)
				if text := pagetest.Text(body); status != http.StatusOK || !strings.Contains(text, c.reason) {
					s.T.Errorf("%s of %s has status %d, and lacks %q: %s", page, c.topic, status, c.reason, check.Clip(text))
				}
			})
		}
		pages.Wait()
	}
	status, _ := clustertest.Get("http://" + address + "/download?part=value&partition=0&offset=0&name=" + c.topic)
	check.Equal(s.T, "whether the download of "+c.topic+" is refused", status != http.StatusOK, c.zeros > 8<<20)
	return check.UsageOf(s.T, cmd.Process.Pid).Peak
}
