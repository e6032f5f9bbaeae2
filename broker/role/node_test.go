package role

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/controller"
	controllerapi "github.com/klamm/klamm/controller/api"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog/memlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
	"github.com/klamm/klamm/telemetry"
)

const (
	nodeID                           = 1
	clusterID                        = "test"
	brokerAddress, controllerAddress = "node:9092", "node:9093"
	metadataDir                      = "/metadata"
)

var logDirs = []string{"/a", "/b"}

const baseSettings = `node.id=1 process.roles=broker,controller controller.quorum.voters=1@node:9093
	listeners=PLAINTEXT://node:9092,CONTROLLER://node:9093 controller.listener.names=CONTROLLER inter.broker.listener.name=PLAINTEXT
	listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT
	log.dirs=/a,/b metadata.log.dir=/metadata
	offsets.topic.num.partitions=1 offsets.topic.replication.factor=1 klamm.metrics.listener=node:9404
	transaction.state.log.replication.factor=1 share.coordinator.state.topic.replication.factor=1`

// node is a controller on raftlog/memlog and the broker role, on a file system and a bucket in
// memory. The controller keeps running while the broker restarts.
type node struct {
	network
	t        *testing.T
	config   *config.Config
	fs       *vfs.Mem
	bucket   *memstore.Store
	raft     *memlog.Log
	metadata *host.Metadata
	tasks    sync.WaitGroup
	wrap     apiWrapper // may be nil

	// These belong to the current run of the broker.
	params host.BrokerParams
	broker *broker.Broker
	stop   context.CancelFunc
	ended  chan error // size 1: the result of Run
}

// An apiWrapper surrounds the handlers of a listener, as a real node does with its authorizer.
type apiWrapper func(*node, protocol.ListenerKind, []server.API) []server.API

// withNode runs a test with a node whose broker has not started. settings are added to its server.properties.
func withNode(t *testing.T, settings string, test func(t *testing.T, n *node)) {
	withWrappedNode(t, settings, nil, test)
}

func withWrappedNode(t *testing.T, settings string, wrap apiWrapper, test func(t *testing.T, n *node)) {
	synctest.Test(t, func(t *testing.T) {
		var props []properties.Property
		for setting := range strings.FieldsSeq(baseSettings + " " + settings) {
			key, value, _ := strings.Cut(setting, "=")
			props = append(props, properties.Property{Key: key, Value: value, Line: len(props) + 1})
		}
		n := &node{t: t, wrap: wrap, fs: vfs.NewMem(), bucket: memstore.New(), network: network{listeners: map[string]*pipeListener{}}}
		var err error
		n.config, err = config.Parse("server.properties", props)
		n.must(err)
		for _, dir := range append([]string{metadataDir}, logDirs...) {
			n.must(n.fs.Mkdir(dir))
			n.must(storage.Format(n.fs, dir, storage.MetaProperties{ClusterID: clusterID, NodeID: nodeID, DirectoryID: protocol.NewUUID()}, time.Now()))
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer n.tasks.Wait()
		defer cancel()
		n.startController(ctx)
		defer func() {
			if n.stop != nil {
				n.must(n.stopBroker())
			}
		}()
		test(t, n)
	})
}

// withBroker is withNode with a broker that serves.
func withBroker(t *testing.T, settings string, test func(t *testing.T, n *node)) {
	withNode(t, settings, func(t *testing.T, n *node) {
		n.must(n.startBroker())
		test(t, n)
	})
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// await lets up to a minute pass until a condition holds.
func (n *node) await(what string, holds func() bool) {
	n.t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			n.t.Fatalf("after a minute it is not true that %s", what)
		}
	}
}

func (n *node) image() *metadata.Image { return n.metadata.Replayer.Image() }

func (n *node) startController(ctx context.Context) {
	const dir = metadataDir + "/" + protocol.MetadataTopic + "-0"
	log, err := storage.OpenLog(n.fs, dir, storage.LogOptions{Config: storage.DefaultLogConfig(), TopicID: protocol.MetadataTopicID})
	n.must(err)
	replayer, err := replay.New(replay.Config{Log: log, FS: n.fs, Dir: dir}, zerolog.Nop())
	n.must(err)
	n.metadata = &host.Metadata{Dir: dir, Log: log, Replayer: replayer}
	n.raft = memlog.New(memlog.Config{NodeID: nodeID, StateMachine: replayer, FirstEntry: controller.FirstEntry(nodeID, []protocol.NodeID{nodeID}, nil)})
	active := controller.New(controller.Config{
		Env: decide.Env{
			ClusterID: clusterID, NodeID: nodeID, Static: config.FromMap(n.config.Static), NumPartitions: 1, ReplicationFactor: 1,
			DeleteTopics: true, Authorizer: n.wrap != nil, NewID: protocol.NewUUID, Rand: rand.New(rand.NewPCG(1, 1)),
		},
		SessionTimeout: n.config.Controller.SessionTimeout, InterBroker: "PLAINTEXT", Bootstrap: decide.DefaultFeatures(),
	}, n.raft, replayer, zerolog.Nop())
	replayer.Subscribe(active)
	served := &controllerapi.MetadataLog{
		ClusterID: clusterID, Log: log, FS: n.fs, Dir: dir, Leadership: n.raft.Leadership, Grown: replayer.Grown,
		Endpoint: func(protocol.NodeID) (string, uint16, bool) { return "node", 9093, true },
	}
	wrap := func(apis []server.API) []server.API { return n.WrapAPIs(protocol.ControllerListener, apis) }
	apis := append(controllerapi.APIs(controllerapi.Config{Controller: active, Metadata: served, Wrap: wrap}),
		api.ApiVersions(api.Env{Kind: protocol.ControllerListener, Image: replayer.Image}))
	apis = append(apis, wrap([]server.API{describeController()})...)
	srv, err := server.New(server.Config{Listener: "CONTROLLER", Kind: protocol.ControllerListener}, apis, zerolog.Nop())
	n.must(err)
	ln, err := n.listen(controllerAddress)
	n.must(err)
	for _, run := range []func(context.Context) error{n.raft.Run, active.Run, func(ctx context.Context) error { return srv.Serve(ctx, ln) }} {
		n.tasks.Go(func() {
			if err := run(ctx); ctx.Err() == nil {
				n.t.Errorf("a task of the controller has ended: %v", err)
			}
		})
	}
}

// describeController stands in for the DescribeCluster that cmd/node gives a controller.
func describeController() server.API {
	describe := func(_ context.Context, req *server.Request) server.Answer {
		return server.Answer{Response: req.Body.ResponseKind()}
	}
	report := func(context.Context, *server.Request, problem.Question) (problem.Report, error) {
		return problem.Report{}, nil
	}
	return calls.Extend(server.Serve(kmsg.DescribeCluster, describe), calls.Handle(problem.ControllerCall, report))
}

// startBroker returns nil once the broker serves, or else the error with which it has ended.
// changes may replace parameters.
func (n *node) startBroker(changes ...func(*host.BrokerParams)) error {
	window := clientquota.Window{Num: 11, Size: time.Second}
	shared := &host.Node{
		Config: n.config, Static: config.FromMap(n.config.Static), ClusterID: clusterID,
		Budget:  resources.Limits{Descriptors: 1024, MemoryBytes: 256 << 20}.Budget(),
		Metrics: telemetry.New("test"), Quotas: clientquota.New(clientquota.Config{Clients: window, Mutations: window}, zerolog.Nop()),
		Listeners: n, Metadata: n.metadata, CaughtUp: func() {},
	}
	var err error
	shared.Security, err = security.New(security.Config{Node: n.config, Image: n.image})
	n.must(err)
	for _, path := range append([]string{metadataDir}, logDirs...) {
		dir, err := storage.OpenDir(n.fs, path, time.Now())
		n.must(err)
		shared.Dirs = append(shared.Dirs, dir)
	}
	ready := make(chan struct{})
	n.params = host.BrokerParams{
		Node: shared, Quorum: n, Platform: host.Platform{FS: n.fs, BootID: "boot", Now: time.Now, Peers: n.Connector},
		Created: func(b *broker.Broker) { n.broker = b }, BeforeLoad: func(*metadata.Image) error { return nil }, Ready: func() { close(ready) },
	}
	if n.config.Remote.Enabled {
		n.params.Bucket = n.bucket
	}
	for _, change := range changes {
		change(&n.params)
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stop, n.ended = stop, make(chan error, 1)
	go func() { n.ended <- Run(ctx, n.params) }()
	select {
	case <-ready:
		return nil
	case err := <-n.ended:
		n.release()
		return err
	}
}

func (n *node) stopBroker() error {
	n.stop()
	return n.awaitEnd()
}

// awaitEnd returns the result of Run.
func (n *node) awaitEnd() error {
	defer n.release()
	return <-n.ended
}

func (n *node) release() {
	n.stop()
	n.stop = nil
	for _, dir := range n.params.Dirs {
		n.must(dir.Close())
	}
}

// The node implements host.Quorum and host.Listeners.

func (n *node) Leader() (protocol.NodeID, <-chan struct{}) {
	current, changed := n.raft.Leadership()
	return current.Leader, changed
}

func (n *node) Connector(cfg client.Config) host.Connect {
	cfg.Dial = n.dial
	return func(ctx context.Context, _ protocol.NodeID, addr string) (host.Conn, error) {
		conn, err := client.Dial(ctx, addr, cfg)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
}

func (n *node) Address(protocol.NodeID) (string, bool) { return controllerAddress, true }
func (n *node) Controllers() []protocol.NodeID         { return nil }
func (n *node) Resign()                                {}

func (*node) PollWrites() int { return 0 }

func (n *node) Listen(_ context.Context, l config.Listener) (net.Listener, error) {
	return n.listen(l.Address())
}

func (n *node) ServerConfig(l config.Listener, kind protocol.ListenerKind) server.Config {
	return server.Config{Listener: l.Name, Kind: kind}
}

func (n *node) WrapAPIs(kind protocol.ListenerKind, apis []server.API) []server.API {
	if n.wrap == nil {
		return apis
	}
	return n.wrap(n, kind, apis)
}

func (n *node) SetConnectionLimits(config.Connections) {}
