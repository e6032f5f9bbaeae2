//go:build integration

package regressions

import (
	"bytes"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// alterBroker changes configs of broker 1, or with the name "" those of all.
func alterBroker(c *conn, name string, pairs ...string) {
	c.t.Helper()
	var ops []op
	for i := 0; i < len(pairs); i += 2 {
		ops = append(ops, op{pairs[i], set, &pairs[i+1]})
	}
	wantCode(c.t, "alter "+strings.Join(pairs, " "), incrementalAlter(c, kmsg.ConfigResourceTypeBroker, name, ops...), protocol.None)
}

// awaitBrokerConfig waits until the broker describes a config of broker 1, or of all, with a value.
func awaitBrokerConfig(c *conn, name, key, value string) {
	c.t.Helper()
	eventually(c.t, key+" is "+value, func() bool {
		configs := describeConfigs(c, kmsg.ConfigResourceTypeBroker, name, key)
		return len(configs) == 1 && text(configs[0].Value) == value
	})
}

// resetBroker takes configs of broker 1, or of all, away.
func resetBroker(c *conn, name string, keys ...string) {
	c.t.Helper()
	var ops []op
	for _, key := range keys {
		ops = append(ops, op{key, unset, nil})
	}
	wantCode(c.t, "reset "+strings.Join(keys, " "), incrementalAlter(c, kmsg.ConfigResourceTypeBroker, name, ops...), protocol.None)
}

// A cluster-wide or per-broker config applies at once to topics that do not override it, and stops
// applying when it is reset.
func TestBrokerConfigsTakeEffect(t *testing.T) {
	t.Parallel()
	n := ownNode(t)
	c := dial(t, n.Address)
	topic := createTopic(c)
	mustProduce(c, topic, "a")
	large := records(batch.Options{}, strings.Repeat("x", 5000))
	at := func(ms int64) []byte {
		return requests.Batch(batch.Options{}, batch.Record{Value: []byte("v"), Timestamp: ms})
	}
	try := func(data []byte) func() int16 { return func() int16 { return produce(c, topic, data).ErrorCode } }
	for _, test := range []struct {
		key, value string
		do         func() int16
		with       protocol.Error
	}{
		{"message.max.bytes", "1000", try(large), protocol.ErrMessageTooLarge},
		{"max.decompressed.message.bytes", "1000", try(records(batch.Options{Codec: batch.CodecGzip}, strings.Repeat("x", 5000))), protocol.ErrInvalidRecord},
		{"log.message.timestamp.before.max.ms", "60000", try(at(now() - 3600_000)), protocol.ErrInvalidTimestamp},
		{"log.message.timestamp.after.max.ms", "1000", try(at(now() + 600_000)), protocol.ErrInvalidTimestamp},
		{"log.cleanup.policy", "compact", try(at(now())), protocol.ErrInvalidRecord},
	} {
		for _, name := range []string{"", "1"} {
			wantCode(t, "before "+test.key, test.do(), protocol.None)
			alterBroker(c, name, test.key, test.value)
			eventually(t, test.key+" counts", func() bool { return test.do() == int16(test.with) })
			resetBroker(c, name, test.key)
			eventually(t, test.key+" does not count any more", func() bool { return test.do() == 0 })
		}
	}

	// The broker's config overrides the cluster's, and the topic's overrides both.
	alterBroker(c, "", "message.max.bytes", "1000")
	alterBroker(c, "1", "message.max.bytes", "100000")
	eventually(t, "the broker's own value counts", func() bool { return try(large)() == 0 })
	wantCode(t, "the topic's own", alterTopic(c, topic, op{"max.message.bytes", set, kmsg.StringPtr("500")}), protocol.None)
	eventually(t, "the topic's own value counts", func() bool { return try(large)() == int16(protocol.ErrMessageTooLarge) })
	wantCode(t, "the topic's own", alterTopic(c, topic, op{"max.message.bytes", unset, nil}), protocol.None)
	resetBroker(c, "1", "message.max.bytes")
	resetBroker(c, "", "message.max.bytes")

	alterBroker(c, "", "log.message.timestamp.type", "LogAppendTime", "compression.type", "gzip", "compression.gzip.level", "9")
	eventually(t, "append time and gzip", func() bool {
		p := produce(c, topic, records(batch.Options{}, "again"))
		got := fetch(c, topic, requests.From(0, p.BaseOffset))
		return p.LogAppendTime > 0 && len(got.RecordBatches) > batch.HeaderSize && batch.Batch(got.RecordBatches).Codec() == batch.CodecGzip
	})
	// The configs also apply after a restart.
	restart(n, syscall.SIGKILL)
	c = dial(t, n.Address)
	if p := produce(c, topic, records(batch.Options{}, "and again")); p.ErrorCode != 0 || p.LogAppendTime <= 0 {
		t.Errorf("after a restart: %+v", p)
	}
}

// Segment rolling and retention follow a changed cluster-wide config, also in a log that is already
// open.
func TestSegmentsFollowTheBroker(t *testing.T) {
	t.Parallel()
	n := ownNode(t, "log.retention.check.interval.ms=50")
	c := dial(t, n.Address)
	topic := createTopic(c)
	dir := n.Data(topic + "-0")
	segments := func() int {
		files := check.Glob(t, filepath.Join(dir, "*.log"))
		return len(files)
	}
	value := strings.Repeat("x", 400_000)
	fill := func() {
		for range 6 {
			mustProduce(c, topic, value)
		}
	}
	fill()
	if got := segments(); got != 1 {
		t.Fatalf("%d segments before", got)
	}
	alterBroker(c, "", "log.segment.bytes", "1048576")
	eventually(t, "smaller segments", func() bool { fill(); return segments() > 3 })
	alterBroker(c, "", "log.retention.bytes", "1000000")
	eventually(t, "retention by size", func() bool { return listOffset(c, topic, -2).Offset > 0 })
	end := listOffset(c, topic, -1).Offset
	alterBroker(c, "1", "log.retention.ms", "1")
	eventually(t, "retention by time", func() bool { return listOffset(c, topic, -2).Offset == end })
	resetBroker(c, "1", "log.retention.ms")
	resetBroker(c, "", "log.segment.bytes", "log.retention.bytes")
	alterBroker(c, "1", "log.roll.ms", "1")
	before := segments()
	eventually(t, "roll by time", func() bool { mustProduce(c, topic, "a"); return segments() > before })
}

// Changed connection limits apply to the next connection, including per-listener limits and
// per-address overrides.
func TestConnectionLimitsChange(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "refused a connection")
	// On a combined node, a limit of 1 could lock the broker out of its own controller.
	// Fast failure detection connects to the broker, and could displace c. Without it, the
	// restart below waits for the session to expire.
	n := harness.StartSplit(t, []harness.Kind{""}, []harness.Kind{""},
		"klamm.fast.failure.detection=false", "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200").Node(1)
	c := dial(t, n.Address)
	// served reports whether another connection is served. That connection may stay open until the
	// test ends.
	served := func(stays bool) bool {
		nc, err := net.Dial("tcp", n.Address)
		if err != nil {
			return false
		}
		if stays {
			t.Cleanup(func() { nc.Close() })
		} else {
			defer nc.Close()
		}
		_ = nc.SetDeadline(time.Now().Add(patience))
		if _, err := nc.Write([]byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x07\xff\xff")); err != nil {
			return false
		}
		head := make([]byte, 8)
		n, _ := nc.Read(head)
		return n == 8 && bytes.Equal(head[4:], []byte{0, 0, 0, 7})
	}
	answered := func() bool { return served(false) }
	for _, pairs := range [][]string{
		{"max.connections", "1"},
		{"max.connections.per.ip", "1"},
		{"listener.name.plaintext.max.connections", "1"},
		{"max.connections.per.ip.overrides", "127.0.0.1:1,::1:1"},
		{"max.connections.per.ip.overrides", "localhost:1"},
	} {
		eventually(t, "a connection before "+pairs[0], answered)
		for _, name := range []string{"", "1"} {
			alterBroker(c, name, pairs...)
			// A probe that connects before the limit applies would be kept, and c closed.
			awaitBrokerConfig(c, name, pairs[0], pairs[1])
			eventually(t, strings.Join(pairs, "=")+" keeps one out", func() bool { return !answered() })
			resetBroker(c, name, pairs[0])
			eventually(t, pairs[0]+" is gone", answered)
		}
	}

	// After a restart, the limits apply from the start.
	alterBroker(c, "", "max.connections", "2")
	awaitBrokerConfig(c, "", "max.connections", "2")
	restart(n, syscall.SIGKILL)
	for range 2 {
		// A closed connection counts until the node has noticed the close.
		eventually(t, "one of two connections", func() bool { return served(true) })
	}
	if answered() {
		t.Error("a third connection is served")
	}
}

// The broker's log level can be lowered and raised at run time.
func TestLogLevelChanges(t *testing.T) {
	t.Parallel()
	n := ownNode(t)
	c := dial(t, n.Address)
	logged := func(level string) int {
		return strings.Count(n.Log(), `"level":"`+level+`"`)
	}
	if logged("debug") > 0 {
		t.Fatal("debug lines by default")
	}
	level := func(to string) {
		t.Helper()
		wantCode(t, to, incrementalAlter(c, kmsg.ConfigResourceTypeBrokerLogger, "1", op{"root", set, &to}), protocol.None)
	}
	level("DEBUG")
	createTopic(c)
	eventually(t, "debug lines", func() bool { return logged("debug") > 0 })
	level("ERROR")
	before := logged("info") + logged("debug")
	createTopic(c)
	if after := logged("info") + logged("debug"); after != before {
		t.Errorf("%d more lines at ERROR", after-before)
	}
}
