package main

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// scenarioText is enough to see every kind of difference.
const scenarioText = `
== create: a topic is created and described
CreateTopics 5 {TimeoutMillis: 1000, Topics: [{Topic: "${p}a", NumPartitions: 1, ReplicationFactor: 1}]}
  expect Topics[0].ErrorCode=NONE
Metadata 12 {Topics: [{Topic: "${p}a"}]}
  until Topics[0].ErrorCode=NONE Topics[0].Partitions[0].Leader>=0
`

// trusted is a real broker if ORACLE_KAFKA names one, else a small stand-in that answers with fresh ids.
func trusted(t *testing.T) string {
	t.Helper()
	if addr := os.Getenv("ORACLE_KAFKA"); addr != "" {
		return addr
	}
	return listen(t, serveStandIn)
}

func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	return l.Addr().String()
}

// serveStandIn answers ApiVersions, CreateTopics and Metadata; other requests close the connection.
func serveStandIn(c net.Conn) {
	defer func() { _ = c.Close() }()
	for {
		frame, err := frameFrom(c)
		if err != nil {
			return
		}
		key, version := int16(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
		resp := kmsg.ResponseForKey(key)
		if resp == nil {
			return
		}
		resp.SetVersion(version)
		switch r := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			for _, k := range []int16{3, 18, 19} {
				r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: k, MaxVersion: 5})
			}
		case *kmsg.CreateTopicsResponse:
			r.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: nameIn(frame), NumPartitions: 1, ReplicationFactor: 1}}
		case *kmsg.MetadataResponse:
			name := nameIn(frame)
			id := [16]byte{1: byte(time.Now().UnixNano()), 2: byte(time.Now().UnixNano() >> 8), 15: 1}
			r.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "localhost", Port: 1}}
			r.Topics = []kmsg.MetadataResponseTopic{{Topic: &name, TopicID: id, Partitions: []kmsg.MetadataResponseTopicPartition{
				{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}},
			}}}
		default:
			return
		}
		out := make([]byte, 4, 64)
		out = append(out, frame[4:8]...)
		if resp.IsFlexible() && key != 18 {
			out = append(out, 0)
		}
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

// nameIn finds the prefixed topic name in a request of the test scenario.
func nameIn(frame []byte) string {
	i := strings.Index(string(frame), "qtest")
	if i < 0 {
		return ""
	}
	return string(frame[i : i+7])
}

func frameFrom(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// proxy forwards to a broker and lets change rewrite the answers to one API; nil closes the connection instead.
func proxy(t *testing.T, broker string, key, version int16, change func(kmsg.Response) kmsg.Response) string {
	return listen(t, func(client net.Conn) {
		defer func() { _ = client.Close() }()
		server, err := net.Dial("tcp", broker)
		if err != nil {
			return
		}
		defer func() { _ = server.Close() }()
		for {
			req, err := frameFrom(client)
			if err != nil {
				return
			}
			asked := int16(binary.BigEndian.Uint16(req))
			if _, err := server.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(req))), req...)); err != nil {
				return
			}
			ans, err := frameFrom(server)
			if err != nil {
				return
			}
			if asked == key {
				resp := kmsg.ResponseForKey(key)
				resp.SetVersion(version)
				head := 4
				if resp.IsFlexible() {
					head = 5
				}
				if err := resp.ReadFrom(ans[head:]); err != nil {
					return
				}
				if resp = change(resp); resp == nil {
					return
				}
				ans = resp.AppendTo(ans[:head:head])
			}
			if _, err := client.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(ans))), ans...)); err != nil {
				return
			}
		}
	})
}

// ask plays the scenario against both addresses and returns the differences as text.
func ask(t *testing.T, a, b string) string {
	t.Helper()
	list, err := parseScenarios("test", scenarioText)
	if err != nil {
		t.Fatal(err)
	}
	var transcripts [2][]entry
	for i, addr := range []string{a, b} {
		target, err := reach(addr)
		if err != nil {
			t.Fatal(err)
		}
		prefix := "qtest" + string(rune('a'+time.Now().UnixNano()%26))
		transcripts[i] = play(target, target.spans, list[0], prefix, time.Now())
	}
	var text strings.Builder
	for _, d := range compare(transcripts[0], transcripts[1], false) {
		text.WriteString(d.String() + "\n")
	}
	return text.String()
}

func TestSameBrokerSameAnswers(t *testing.T) {
	broker := trusted(t)
	if os.Getenv("ORACLE_KAFKA") != "" {
		t.Skip("both runs would create the same topic on one broker")
	}
	if diff := ask(t, broker, broker); diff != "" {
		t.Fatal(diff)
	}
}

// TestChangedAnswersAreReported puts a proxy before the second broker that spoils one thing.
func TestChangedAnswersAreReported(t *testing.T) {
	broker := listen(t, serveStandIn)
	for name, c := range map[string]struct {
		key, version int16
		change       func(kmsg.Response) kmsg.Response
		want         string
	}{
		"error code": {19, 5, func(r kmsg.Response) kmsg.Response {
			r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode = 36
			return r
		}, "Topics[0].ErrorCode: A NONE, B TOPIC_ALREADY_EXISTS(36)"},
		"dropped field": {3, 12, func(r kmsg.Response) kmsg.Response {
			r.(*kmsg.MetadataResponse).Topics[0].Partitions[0].ISR = nil
			return r
		}, "Topics[0].Partitions[0].ISR: A [1], B null"},
		"dropped element": {3, 12, func(r kmsg.Response) kmsg.Response {
			r.(*kmsg.MetadataResponse).Brokers = nil
			return r
		}, "Brokers: A "},
		"zero topic id": {3, 12, func(r kmsg.Response) kmsg.Response {
			r.(*kmsg.MetadataResponse).Topics[0].TopicID = [16]byte{}
			return r
		}, "Topics[0].TopicID: A <id 1>, B 0"},
		"closed": {19, 5, func(kmsg.Response) kmsg.Response { return nil }, "A answer, B closed"},
	} {
		t.Run(name, func(t *testing.T) {
			diff := ask(t, broker, proxy(t, broker, c.key, c.version, c.change))
			if !strings.Contains(diff, c.want) {
				t.Fatalf("want a difference with %q, got:\n%s", c.want, diff)
			}
		})
	}
}

// TestRealBrokerThroughProxy does the same before a real Kafka, where there is one.
func TestRealBrokerThroughProxy(t *testing.T) {
	broker := os.Getenv("ORACLE_KAFKA")
	if broker == "" {
		t.Skip("ORACLE_KAFKA names no broker")
	}
	spoiled := proxy(t, broker, 3, 12, func(r kmsg.Response) kmsg.Response {
		r.(*kmsg.MetadataResponse).ControllerID = 77
		return r
	})
	list, err := parseScenarios("test", "== m: metadata\nMetadata 12 {Topics: []}\n")
	if err != nil {
		t.Fatal(err)
	}
	var transcripts [2][]entry
	for i, addr := range []string{broker, spoiled} {
		target, err := reach(addr)
		if err != nil {
			t.Fatal(err)
		}
		transcripts[i] = play(target, target.spans, list[0], "qtesta", time.Now())
	}
	if d := compare(transcripts[0], transcripts[1], false); len(d) != 1 || d[0].path != "ControllerID" {
		t.Fatalf("differences: %v", d)
	}
}

// TestGoldenRoundTrip records answers and finds a later change in them.
func TestGoldenRoundTrip(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "test.txt")
	if err := os.WriteFile(file, []byte(scenarioText), 0o644); err != nil {
		t.Fatal(err)
	}
	broker := listen(t, serveStandIn)
	o := options{a: broker, out: filepath.Join(dir, "golden"), prefix: "qtesta"}
	list, err := loadScenarios([]string{file})
	if err != nil {
		t.Fatal(err)
	}
	if err := o.record(list); err != nil {
		t.Fatal(err)
	}
	run := func(b string) bool {
		same, err := (&options{b: b, goldenDir: o.out, prefix: "qtestb"}).compareAll(list)
		if err != nil {
			t.Fatal(err)
		}
		return same
	}
	if !run(broker) {
		t.Error("the recorded broker differs from its own record")
	}
	if run(proxy(t, broker, 19, 5, func(r kmsg.Response) kmsg.Response {
		r.(*kmsg.CreateTopicsResponse).Topics[0].NumPartitions = 2
		return r
	})) {
		t.Error("a changed answer was not found")
	}
}
