package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	testCluster = "MkU3OEVBNTcwNTJENDM2Qk"
	// patience ends the wait of a test that fails.
	patience = time.Minute
)

var (
	asStatic     = offline.FormatOptions{ClusterID: testCluster}
	asStandalone = offline.FormatOptions{ClusterID: testCluster, Standalone: true}
	asJoining    = offline.FormatOptions{ClusterID: testCluster, NoInitialControllers: true}
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expectError checks that err has all parts in its text.
func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

// port stays bound for a whole test, so that no other process takes it while its node is stopped.
// It closes new connections during that time.
type port struct {
	net.Listener
	current atomic.Pointer[portListener]
}

func newPort(t *testing.T) *port {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	p := &port{Listener: ln}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			if l := p.current.Load(); l == nil || !l.deliver(conn) {
				_ = conn.Close()
			}
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		accepting.Wait()
	})
	return p
}

func (p *port) String() string { return p.Addr().String() }

// portListener is a port as one run of a node has it.
type portListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *portListener) deliver(conn net.Conn) bool {
	select {
	case l.conns <- conn:
		return true
	case <-l.closed:
		return false
	}
}

func (l *portListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *portListener) Addr() net.Addr { return l.addr }

func (l *portListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// testNode is a node without a broker: a real member, on a temporary directory and a loopback port.
// It implements host.Listeners.
type testNode struct {
	t        *testing.T
	id       protocol.NodeID
	dir      string
	port     *port
	settings []string // later ones override earlier ones

	// These belong to the current run.
	*host.Node
	member   Member
	stage    *host.Stage
	caughtUp atomic.Bool
}

func newTestNode(t *testing.T, id protocol.NodeID) *testNode {
	n := &testNode{t: t, id: id, dir: t.TempDir(), port: newPort(t)}
	t.Cleanup(func() { check(t, n.stop()) })
	return n
}

func (n *testNode) Listen(context.Context, config.Listener) (net.Listener, error) {
	l := &portListener{addr: n.port.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	n.port.current.Store(l)
	return l, nil
}

func (*testNode) ServerConfig(l config.Listener, kind protocol.ListenerKind) server.Config {
	return server.Config{Listener: l.Name, Kind: kind}
}

func (*testNode) WrapAPIs(_ protocol.ListenerKind, apis []server.API) []server.API { return apis }
func (*testNode) SetConnectionLimits(config.Connections)                           {}

func (n *testNode) set(settings ...string) { n.settings = append(n.settings, settings...) }

// asVoters lists nodes as controller.quorum.voters and klamm.quorum.controllers do.
func asVoters(nodes ...*testNode) string {
	var entries []string
	for _, n := range nodes {
		entries = append(entries, fmt.Sprintf("%d@%s", n.id, n.port))
	}
	return strings.Join(entries, ",")
}

// bootstrapFrom makes all nodes the bootstrap servers of each.
func bootstrapFrom(nodes ...*testNode) {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.port.String())
	}
	for _, n := range nodes {
		n.set("controller.quorum.bootstrap.servers=" + strings.Join(addrs, ","))
	}
}

func (n *testNode) config() *config.Config {
	n.t.Helper()
	lines := append([]string{
		"process.roles=controller", fmt.Sprint("node.id=", n.id), "log.dirs=" + n.dir,
		"listeners=CONTROLLER://" + n.port.String(), "controller.listener.names=CONTROLLER",
		fmt.Sprint("controller.quorum.request.timeout.ms=", patience.Milliseconds()), // a slow machine must not pass for a silent peer
	}, n.settings...)
	props, err := properties.Parse(strings.NewReader(strings.Join(lines, "\n")))
	check(n.t, err)
	cfg, err := config.Parse("server.properties", props)
	check(n.t, err)
	return cfg
}

// format gives the node a new disk.
func (n *testNode) format(opts offline.FormatOptions) {
	n.t.Helper()
	check(n.t, os.RemoveAll(n.dir))
	_, err := offline.Format(n.config(), opts)
	check(n.t, err)
}

func (n *testNode) metadataDir() string { return filepath.Join(n.dir, offline.MetadataLogDir) }

func (n *testNode) has(file sidefile.File) bool {
	n.t.Helper()
	exists, err := file.Exists(vfs.OS(), n.metadataDir())
	check(n.t, err)
	return exists
}

// openHost opens what a node gives its roles.
func (n *testNode) openHost() {
	t, cfg, log := n.t, n.config(), zerolog.Nop()
	dir, err := storage.OpenDir(vfs.OS(), n.dir, time.Now())
	check(t, err)
	cluster := dir.MetaProperties().ClusterID
	window := clientquota.Window{Num: 2, Size: time.Second}
	n.caughtUp.Store(false)
	n.Node = &host.Node{
		Config: cfg, Static: config.FromMap(cfg.Static), ClusterID: cluster, Dirs: []*storage.Dir{dir}, Log: log, RequestLog: log,
		Quotas:    clientquota.New(clientquota.Config{Clients: window, Mutations: window}, log),
		Listeners: n, CaughtUp: func() { n.caughtUp.Store(true) },
	}
	check(t, n.OpenMetadata(vfs.OS(), n.metadataDir()))
	n.Security, err = security.New(security.Config{Node: cfg, ClusterID: cluster, Log: log, Image: n.Metadata.Replayer.Image})
	check(t, err)
}

// tryStart returns the error of Open, and leaves the node stopped then.
func (n *testNode) tryStart() error {
	n.t.Helper()
	n.openHost()
	member, err := Open(n.t.Context(), n.Node)
	if err != nil {
		check(n.t, n.stop())
		return err
	}
	n.member, n.stage = member, host.NewStage(n.t.Context())
	check(n.t, member.Start(n.t.Context(), n.stage))
	return nil
}

func (n *testNode) start() {
	n.t.Helper()
	check(n.t, n.tryStart())
}

// stop returns the error that has ended the member, if any.
func (n *testNode) stop() (err error) {
	if n.member != nil {
		err = errors.Join(n.stage.Stop(), n.member.Close())
	}
	if n.Node != nil {
		err = errors.Join(err, n.Metadata.Close(), n.Dirs[0].Close())
	}
	n.Node, n.member = nil, nil
	return err
}

// awaitFailure returns the error with which the member stops by itself.
func (n *testNode) awaitFailure() error {
	n.t.Helper()
	if !wait.ReceiveWithin(n.t.Context(), n.stage.Context().Done(), patience) {
		n.t.Fatalf("node %d still runs", n.id)
	}
	return n.stop()
}

// await polls a condition, and fails if the member stops first.
func (n *testNode) await(what string, holds func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); {
		if time.Now().After(deadline) || !wait.Sleep(n.stage.Context(), 2*time.Millisecond) {
			n.t.Fatalf("node %d: waited in vain for %s; it stopped with the error %v", n.id, what, n.stop())
		}
	}
}

func (n *testNode) awaitCaughtUp() {
	n.t.Helper()
	n.await("the current metadata", n.caughtUp.Load)
}

func (n *testNode) controller() *controllerRole { return n.member.(*controllerRole) }

func (n *testNode) leader() protocol.NodeID {
	leader, _ := n.member.Leader()
	return leader
}
