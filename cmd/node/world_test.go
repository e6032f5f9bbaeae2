package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// world is a whole node in this process.
type world struct {
	broker, controller string   // addresses
	lines              []string // of the node's file
	config             *config.Config
	node               *node
	onLog              func(w *world, line string)
	adjust             func(*node) // if set, is called before each start
	ended              chan error
	end                func() error // stops the node, and returns its error once
	stop               func()       // is like end, but fails the test after an error

	mu     sync.Mutex
	errors []string // log lines at level error and above
}

// startWorld runs a node on a fresh directory until the test ends.
func startWorld(t testing.TB, settings ...string) *world {
	t.Helper()
	return startWatchedWorld(t, nil, settings...)
}

// startWatchedWorld also calls onLog with each line that the node logs, on the goroutine that logs it.
func startWatchedWorld(t testing.TB, onLog func(w *world, line string), settings ...string) *world {
	t.Helper()
	ports := freePorts(t, 2)
	w := &world{broker: "127.0.0.1:" + ports[0], controller: "127.0.0.1:" + ports[1], ended: make(chan error, 1), onLog: onLog}
	dir := filepath.Join(t.TempDir(), "data")
	lines := append([]string{
		"process.roles=broker,controller",
		"node.id=1",
		"controller.quorum.voters=1@" + w.controller,
		"listeners=PLAINTEXT://" + w.broker + ",CONTROLLER://" + w.controller,
		"controller.listener.names=CONTROLLER",
		"log.dirs=" + dir,
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=1",
		"offsets.topic.num.partitions=3",
		"num.partitions=1",
		"group.initial.rebalance.delay.ms=0",
	}, settings...)
	w.start(t, 1, dir, lines)
	w.awaitPort(t)
	return w
}

// start formats a directory and runs a node on it until the test ends.
func (w *world) start(t testing.TB, id protocol.NodeID, dir string, lines []string) {
	t.Helper()
	w.lines = lines
	cfg, err := parseLines(lines)
	check(t, err)
	metadata := filepath.Join(dir, protocol.MetadataTopic+"-0")
	check(t, os.MkdirAll(metadata, 0o755))
	check(t, snapshot.WriteBootstrap(vfs.OS(), metadata, 0, snapshot.Quorum{}, testFeatures()))
	meta := storage.MetaProperties{ClusterID: "test", NodeID: id, DirectoryID: protocol.NewUUID()}
	check(t, storage.Format(vfs.OS(), dir, meta, time.Now()))
	w.run(t, cfg)
}

func parseLines(lines []string) (*config.Config, error) {
	props, err := properties.Parse(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		return nil, err
	}
	return config.Parse("test", props)
}

// restart stops the node, and runs it again on its files.
func (w *world) restart(t testing.TB) {
	t.Helper()
	w.stop()
	w.run(t, w.config)
	w.awaitPort(t)
}

func (w *world) run(t testing.TB, cfg *config.Config) {
	w.config = cfg
	ctx, cancel := context.WithCancel(context.Background())
	w.node = newNode(cfg, Options{Log: zerolog.New(w).Level(zerolog.InfoLevel)})
	if w.adjust != nil {
		w.adjust(w.node)
	}
	go func() { w.ended <- w.node.run(ctx) }()
	var once sync.Once
	end := func() (err error) {
		once.Do(func() {
			cancel()
			err = <-w.ended
		})
		return err
	}
	w.end, w.stop = end, func() {
		if err := end(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(w.stop)
}

func testFeatures() []record.Record {
	return []record.Record{
		&record.FeatureLevel{Name: "metadata.version", Level: 33},
		&record.FeatureLevel{Name: "eligible.leader.replicas.version", Level: 1},
		&record.FeatureLevel{Name: "group.version", Level: 1},
		&record.FeatureLevel{Name: "transaction.version", Level: 2},
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freePorts(t testing.TB, n int) (ports []string) {
	t.Helper()
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer ln.Close()
		ports = append(ports, strconv.Itoa(ln.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

// Write receives the node's log.
func (w *world) Write(line []byte) (int, error) {
	if w.onLog != nil {
		w.onLog(w, string(line))
	}
	if bytes.HasPrefix(line, []byte(`{"level":"info"`)) || bytes.HasPrefix(line, []byte(`{"level":"warn"`)) {
		return len(line), nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errors = append(w.errors, string(line))
	return len(line), nil
}

// takeErrors returns what was logged since the last call.
func (w *world) takeErrors() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := w.errors
	w.errors = nil
	return lines
}

func (w *world) awaitPort(t testing.TB) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		if nc, err := net.Dial("tcp", w.broker); err == nil {
			_ = nc.Close()
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
		select {
		case err := <-w.ended:
			w.ended <- nil // for stop
			t.Fatalf("the node ended: %v", err)
		default:
		}
	}
}

func (w *world) address(kind protocol.ListenerKind) string {
	if kind == protocol.ControllerListener {
		return w.controller
	}
	return w.broker
}

// frame adds the size and header to a request body.
func frame(key, version int16, id int32, body []byte) []byte {
	return frameFrom("test", key, version, id, body)
}

func frameFrom(clientID string, key, version int16, id int32, body []byte) []byte {
	out := []byte{0, 0, 0, 0}
	out = binary.BigEndian.AppendUint16(out, uint16(key))
	out = binary.BigEndian.AppendUint16(out, uint16(version))
	out = binary.BigEndian.AppendUint32(out, uint32(id))
	out = append(binary.BigEndian.AppendUint16(out, uint16(len(clientID))), clientID...)
	if info, ok := protocol.API(key); ok && info.IsFlexible(version) {
		out = append(out, 0) // no tags
	}
	out = append(out, body...)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out
}

// readFrame reads one response with its header.
func readFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	response := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, response)
	return response, err
}

// body returns a response without its header.
func body(key, version int16, response []byte) ([]byte, error) {
	info, _ := protocol.API(key)
	head := 4
	if info.IsFlexible(version) && key != protocol.KeyAPIVersions {
		head++ // no tags
	}
	if len(response) < head || head == 5 && response[4] != 0 {
		return nil, fmt.Errorf("no header in a response of %d bytes", len(response))
	}
	return response[head:], nil
}

// request sends req on a new connection and returns the response.
func (w *world) request(t testing.TB, kind protocol.ListenerKind, req kmsg.Request) kmsg.Response {
	t.Helper()
	nc, err := net.Dial("tcp", w.address(kind))
	check(t, err)
	defer nc.Close()
	check(t, nc.SetDeadline(time.Now().Add(time.Minute)))
	resp, err := exchange(nc, req)
	check(t, err)
	return resp
}

func exchange(nc net.Conn, req kmsg.Request) (kmsg.Response, error) {
	if _, err := nc.Write(frame(req.Key(), req.GetVersion(), 1, req.AppendTo(nil))); err != nil {
		return nil, err
	}
	response, err := readFrame(nc)
	if err != nil {
		return nil, err
	}
	rest, err := body(req.Key(), req.GetVersion(), response)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	return resp, resp.ReadFrom(rest)
}

// withAllCoordinators are the settings with which one node can also be a share coordinator.
var withAllCoordinators = []string{
	"share.coordinator.state.topic.replication.factor=1",
	"share.coordinator.state.topic.min.isr=1",
	"share.coordinator.state.topic.num.partitions=1",
}

// enableAllGroups enables share groups and streams groups.
func (w *world) enableAllGroups(t testing.TB) {
	t.Helper()
	req := &kmsg.UpdateFeaturesRequest{Version: 1, TimeoutMillis: 60_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "share.version", MaxVersionLevel: 1, UpgradeType: 1}, {Feature: "streams.version", MaxVersionLevel: 1, UpgradeType: 1},
	}}
	check(t, firstError(w.request(t, protocol.BrokerListener, req)))
}

// topic returns the ID of a topic, which it creates with one partition if necessary.
func (w *world) topic(t testing.TB, name string, configs ...string) protocol.UUID {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, 10_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	for i := 0; i < len(configs); i += 2 {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = configs[i], &configs[i+1]
		topic.Configs = append(topic.Configs, c)
	}
	req.Topics = append(req.Topics, topic)
	// A deletion whose response the test did not await can overtake one attempt.
	for range 2 {
		created := w.request(t, protocol.BrokerListener, req).(*kmsg.CreateTopicsResponse).Topics[0]
		if code := protocol.Error(created.ErrorCode); code == protocol.None {
			return created.TopicID
		} else if code != protocol.ErrTopicAlreadyExists {
			t.Fatalf("create %s: %v", name, code)
		}
		for _, known := range w.topics(t) {
			if *known.Topic == name {
				return known.TopicID
			}
		}
	}
	t.Fatalf("topic %s exists, but the broker does not list it", name)
	return protocol.UUID{}
}

func (w *world) topics(t testing.TB) []kmsg.MetadataResponseTopic {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	return w.request(t, protocol.BrokerListener, req).(*kmsg.MetadataResponse).Topics
}

func await(t testing.TB, what string, isDone func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !isDone(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
