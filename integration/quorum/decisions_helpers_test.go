//go:build integration

package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// decisionPatience bounds what a test waits for.
const decisionPatience = 30 * time.Second

// recorder is a cluster, the state of its metadata log, and the transcript so far.
type recorder struct {
	*harness.Cluster
	t     *testing.T
	conns map[string]*client.Conn

	metadata string // the directory of the metadata log that is read
	read     int64  // how many of its bytes have been read
	image    *metadata.Image
	fresh    []record.Entry // not yet in the transcript
	names    map[string]string
	topic    map[protocol.UUID]string

	fenced map[protocol.NodeID]bool // according to the transcript
	anyDir bool                     // directories are named only after their brokers
	silent bool                     // the records of this part come in any order

	out strings.Builder
}

func newRecorder(t *testing.T, c *harness.Cluster) *recorder {
	w := &recorder{
		t: t, Cluster: c, metadata: c.Node(1).Data(), conns: map[string]*client.Conn{}, image: metadata.Empty(),
		names: map[string]string{}, topic: map[protocol.UUID]string{}, fenced: map[protocol.NodeID]bool{},
	}
	for i, n := range c.Nodes {
		w.names[port(n.Address)] = fmt.Sprintf("<port of %d>", i+1)
		if n.Controller != "" {
			w.names[port(n.Controller)] = fmt.Sprintf("<controller port of %d>", i+1)
		}
	}
	t.Cleanup(func() {
		for _, conn := range w.conns {
			conn.Close()
		}
	})
	return w
}

func port(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// broker and controller return the addresses of a node's listeners.
func (w *recorder) broker(id int32) string     { return w.Node(id).Address }
func (w *recorder) controller(id int32) string { return w.Node(id).Controller }

// answerWithin bounds the wait for a response, because Kafka never responds to some requests.
const answerWithin = 20 * time.Second

// newest selects the newest version that both sides support.
const newest = -1

// send sends a request in a version.
func (w *recorder) send(to string, version int16, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerWithin)
	defer cancel()
	conn := w.conns[to]
	if conn == nil || conn.Err() != nil {
		var err error
		if conn, err = client.Dial(ctx, to, client.Config{ClientID: "decisions"}); err != nil {
			return nil, err
		}
		w.conns[to] = conn
	}
	if version == newest {
		return conn.Request(ctx, req)
	}
	req.SetVersion(version)
	return conn.RequestVersion(ctx, req)
}

// ask sends a request, and adds it and its response to the transcript.
func (w *recorder) ask(to, what string, req kmsg.Request) kmsg.Response {
	w.t.Helper()
	return w.askIn(newest, to, what, req)
}

func (w *recorder) askIn(version int16, to, what string, req kmsg.Request) kmsg.Response {
	w.t.Helper()
	listener := "broker"
	for _, n := range w.Nodes {
		if n.Controller == to {
			listener = "controller"
		}
	}
	if version != newest {
		what += fmt.Sprintf(" (v%d)", version)
	}
	fmt.Fprintf(&w.out, "%s at a %s: %s\n", kmsg.NameForKey(req.Key()), listener, what)
	resp, err := w.send(to, version, req)
	w.follow() // so that what was created has a name
	check.Poll(w.t, decisionPatience, 10*time.Millisecond, func() bool {
		if err != nil || w.upToDate(resp) {
			return true
		}
		resp, err = w.send(to, version, req)
		return false
	})
	switch {
	case errors.Is(err, protocol.ErrUnsupportedVersion):
		w.out.WriteString("  not served\n")
	case errors.Is(err, context.DeadlineExceeded):
		w.out.WriteString("  no answer\n")
	case err != nil:
		w.t.Fatalf("%s, %s: %v", kmsg.NameForKey(req.Key()), what, err)
	default:
		w.out.WriteString(w.printed(req, resp))
	}
	return resp
}

// upToDate reports whether a broker describes partitions as the metadata log has them.
// A broker replays a change after the controller has responded to it.
func (w *recorder) upToDate(resp kmsg.Response) bool {
	r, ok := resp.(*kmsg.DescribeTopicPartitionsResponse)
	if !ok {
		return true
	}
	same := func(described []int32, logged []protocol.NodeID) bool {
		return slices.Equal(described, protocol.Int32s(logged))
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			now, ok := w.image.Partition(protocol.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
			if !ok || p.LeaderID != int32(now.Leader) || p.LeaderEpoch != int32(now.LeaderEpoch) ||
				!same(p.Replicas, now.Replicas) || !same(p.ISR, now.ISR) ||
				!same(p.EligibleLeaderReplicas, now.ELR) || !same(p.LastKnownELR, now.LastKnownELR) {
				return false
			}
			for i, id := range now.Replicas {
				b, registered := w.image.Broker(id)
				down, listed := !registered || b.Fenced, slices.Contains(p.OfflineReplicas, int32(id))
				if down && !listed || listed && !down && i < len(now.Directories) && slices.Contains(b.LogDirs, now.Directories[i]) {
					return false
				}
			}
		}
	}
	return true
}

// part adds a section to the transcript, which ends with the records that do has caused.
func (w *recorder) part(name string, do func()) {
	w.t.Helper()
	w.follow()
	_ = w.ordered(w.fresh)
	w.fresh = nil
	fmt.Fprintf(&w.out, "== %s\n", name)
	do()
	w.follow()
	if w.silent {
		w.silent, w.fresh = false, nil
	}
	if text := w.recordText(w.fresh); text != "" {
		fmt.Fprintf(&w.out, "records\n%s", text)
	}
	w.out.WriteString("\n")
	w.fresh = nil
}

// until waits until the metadata satisfies a condition.
func (w *recorder) until(what string, so func(img *metadata.Image) bool) {
	w.t.Helper()
	if !check.Poll(w.t, decisionPatience, 5*time.Millisecond, func() bool { w.follow(); return so(w.image) }) {
		w.t.Fatalf("timed out after %v waiting for: %s\n%s%s", decisionPatience, what, w.out.String(), w.recordText(w.fresh))
	}
}

// follow reads the new records of node 1's metadata log.
func (w *recorder) follow() {
	w.t.Helper()
	f, err := os.Open(filepath.Join(w.metadata, protocol.MetadataTopic+"-0", "00000000000000000000.log"))
	check.NoError(w.t, err)
	defer f.Close()
	if _, err := f.Seek(w.read, io.SeekStart); err != nil {
		w.t.Fatal(err)
	}
	delta := metadata.NewDelta(w.image)
	end, epoch, at := w.image.Offset(), w.image.Epoch(), w.image.TimestampMs()
	for s := record.NewScanner(f); ; {
		b, err := s.Next()
		if err != nil {
			break // the end, or a batch that is being written
		}
		if err := record.Each(b, func(e record.Entry) error {
			if e.Record == nil {
				return nil
			}
			if _, idle := e.Record.(*record.NoOp); idle {
				return nil
			}
			w.fresh = append(w.fresh, e)
			w.name(e)
			return delta.Replay(e.Record)
		}); err != nil {
			w.t.Fatal(err)
		}
		w.read += int64(len(b))
		end, epoch, at = b.NextOffset()-1, protocol.ControllerEpoch(b.LeaderEpoch()), b.MaxTimestamp()
	}
	w.image = delta.Apply(end, epoch, at)
}

// isr returns the condition that a partition has this ISR.
func isr(topic string, partition int32, want ...protocol.NodeID) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool {
		p, ok := img.Partition(protocol.TopicPartition{Topic: topic, Partition: partition})
		return ok && slices.Equal(slices.Sorted(slices.Values(p.ISR)), want)
	}
}

// append appends a record at a partition's leader, with acks=1.
func (w *recorder) append(leader int32, topic string) {
	w.t.Helper()
	client := clustertest.NewClient(w.t, w.broker(leader), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), decisionPatience)
	defer cancel()
	check.NoError(w.t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("record")}).FirstErr())
}

// fenced returns the condition that a broker is registered, and fenced or not.
func fenced(id protocol.NodeID, want bool) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool {
		b, ok := img.Broker(id)
		return ok && b.Fenced == want
	}
}

func all(conditions ...func(*metadata.Image) bool) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool {
		return !slices.ContainsFunc(conditions, func(so func(*metadata.Image) bool) bool { return !so(img) })
	}
}

// inSync waits until every replica on an unfenced broker is in sync, in all partitions that have a
// leader.
func (w *recorder) inSync() {
	w.t.Helper()
	w.until("all in sync", func(img *metadata.Image) bool {
		for t := range img.Topics() {
			for p := range t.Partitions() {
				for _, id := range p.Replicas {
					if b, ok := img.Broker(id); ok && !b.Fenced && p.Leader != protocol.NoNode && !slices.Contains(p.ISR, id) {
						return false
					}
				}
			}
		}
		return true
	})
}
