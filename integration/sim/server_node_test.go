package sim

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
)

// The ports of a node. Brokers and anonymous clients share the plain listener. The secure listener needs a login.
const (
	plainPort      = 9092
	controllerPort = 9093
	securePort     = 9094
)

const (
	secureListener = "SECURE"
	// superUser may do everything, and deniedUser nothing. Each user's password is its name.
	superUser, deniedUser = "alice", "mallory"

	// These limits are far below the defaults, so that a few clients reach them.
	maxRequestMemory    = 16 << 20
	maxConnectionsPerIP = 40
	maxLoginFrame       = 32 << 10
	transferTimeout     = 4 * time.Second

	// longRoundTime exceeds a broker's session, and the lag after which a follower leaves the ISR.
	longRoundTime = sessionTimeout + time.Second
)

// serverLimits are the limits that a seed draws for all of its nodes.
type serverLimits struct {
	socketBytes   int
	memoryBytes   int64
	maxFrame      int32
	maxUnanswered int
	idleTimeout   time.Duration
	// roundTime is how long a round of turns takes.
	roundTime time.Duration
	// waitingResponseBytes, capacity and session are 0 for no limit.
	waitingResponseBytes int64
	capacity             int
	session              time.Duration
	// maxConnections and connectionRate may be server.Unlimited.
	maxConnections, connectionRate int
	hasTLS                         bool
}

func drawServerLimits(rng *rand.Rand) serverLimits {
	return serverLimits{
		socketBytes:          oneOf(rng, 16<<10, 64<<10, 256<<10),
		memoryBytes:          oneOf[int64](rng, 1<<20, 4<<20, 16<<20),
		maxFrame:             oneOf[int32](rng, 2<<20, 2<<20, 2<<20, 10<<20),
		maxUnanswered:        oneOf(rng, 1, 3, 100),
		idleTimeout:          oneOf(rng, 4*time.Second, 10*time.Second),
		roundTime:            oneOf(rng, 100*time.Microsecond, 2*time.Millisecond, 10*time.Millisecond),
		waitingResponseBytes: oneOf[int64](rng, 0, 0, 256<<10),
		capacity:             oneOf(rng, 0, 48),
		session:              oneOf(rng, 0, 4*time.Second),
		maxConnections:       oneOf(rng, server.Unlimited, server.Unlimited, 56),
		connectionRate:       oneOf(rng, server.Unlimited, server.Unlimited, 50),
		// TLS waits for the network under a mutex, which would stop the clock of the stock runtime.
		hasTLS: rng.IntN(3) == 0 && seeded.IsExact,
	}
}

// certificates are those of the secure listeners.
type certificates struct {
	keyPEM, chainPEM string
	client           *tls.Config
}

func newCertificates(t *testing.T) *certificates {
	ca := certstest.NewCA(t, "sim")
	id := ca.Issue(t, "broker", certstest.Hosts("broker"))
	return &certificates{string(id.KeyPEM(t)), string(id.ChainPEM()), &tls.Config{RootCAs: ca.Pool(), ServerName: "broker"}}
}

// addSecureListener changes a broker's server.properties.
func (s *serverRun) addSecureListener(id protocol.NodeID, properties settings) {
	securityProtocol := "SASL_PLAINTEXT"
	if c := s.certificates; c != nil {
		securityProtocol = "SASL_SSL"
		maps.Copy(properties, settings{"ssl.keystore.type": "PEM", "ssl.keystore.key": c.keyPEM, "ssl.keystore.certificate.chain": c.chainPEM})
	}
	listener := fmt.Sprintf(",%s://%s", secureListener, addressOfPort(id, securePort))
	properties["listeners"] += listener
	properties["advertised.listeners"] += listener
	properties["listener.security.protocol.map"] += fmt.Sprintf(",%s:%s", secureListener, securityProtocol)
	maps.Copy(properties, settings{
		"sasl.enabled.mechanisms":      "PLAIN",
		"sasl.server.max.receive.size": fmt.Sprint(maxLoginFrame),
		"connections.max.reauth.ms":    ms(s.limits.session),
		"listener.name.secure.plain.sasl.jaas.config": fmt.Sprintf(
			"org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%[1]q user_%s=%[2]q;", superUser, deniedUser),
	})
}

func addressOfPort(id protocol.NodeID, port int) string {
	name, _ := address(id, protocol.BrokerListener)
	return fmt.Sprint(name, ":", port)
}

// serverNode is the host.Listeners of one process. It puts the parts together as cmd/node does, with the seed's limits.
type serverNode struct {
	run     *serverRun
	life    *life
	shared  *host.Node
	process *simnet.Process
	guard   *access.Guard
	// A combined node has separate budgets for its two kinds of listener.
	memory      map[protocol.ListenerKind]*server.Memory
	connections map[protocol.ListenerKind]*server.Connections
	latencies   server.Latencies
	handlers    handlerMonitor
	// lastFull is when a connection last arrived at a listener whose limit may have been reached, as a wait.Stamp.
	lastFull atomic.Int64
	// longRoundEnd is the wait.Stamp before which no new round of turns begins. It is set at most once.
	longRoundEnd atomic.Int64
	// unread has the addresses of the clients that never read. It is guarded by run.mu.
	unread []string
}

// open gives a starting node its listeners, and serves its controller.
func (s *serverRun) open(l *life, shared *host.Node) error {
	loaded := make(chan struct{})
	sn := &serverNode{
		run: s, life: l, shared: shared, process: s.host(l.n.id).Start(),
		guard: access.New(access.Config{
			Authorizer: auth.Authorizer{SuperUsers: []string{server.Anonymous, "User:" + superUser}},
			Image:      l.host.Metadata.Replayer.Image, Loaded: loaded, Log: shared.Log,
		}),
		memory:      map[protocol.ListenerKind]*server.Memory{},
		connections: map[protocol.ListenerKind]*server.Connections{},
		handlers:    handlerMonitor{w: s.w, waits: map[*server.Conn]int{}, onListener: map[string]*server.Conn{}},
	}
	for _, kind := range listenerKinds {
		sn.memory[kind] = server.NewMemory(s.limits.memoryBytes)
		if s.limits.waitingResponseBytes > 0 {
			sn.memory[kind].LimitWaitingResponses(s.limits.waitingResponseBytes)
		}
		limits := server.NoConnectionLimits()
		limits.PerIP = maxConnectionsPerIP
		if kind == protocol.BrokerListener {
			limits.Max, limits.Rate, limits.Protected = s.limits.maxConnections, s.limits.connectionRate, listenerName(kind)
		}
		sn.connections[kind] = server.NewConnections(limits)
		sn.connections[kind].SetCapacity(s.limits.capacity)
	}
	shared.Listeners, shared.CaughtUp = sn, sync.OnceFunc(func() { close(loaded) })
	shared.Simulated.Network = sn.process.Dial
	shared.Turns = turns.New(1, sn.awaitRound)
	l.host.Metadata.Replayer.Subscribe(shared.Quotas)
	s.nodes[l.n.id].Store(sn)
	return sn.serveController()
}

// awaitRound takes the place of turns.IdleSignal, whose pipe the bubble cannot wait for. Work takes no time here, so
// the round does.
func (sn *serverNode) awaitRound() {
	wait.Sleep(sn.run.w.done, max(sn.run.limits.roundTime, time.Until(wait.FromStamp(sn.longRoundEnd.Load()))))
}

var listenerKinds = []protocol.ListenerKind{protocol.BrokerListener, protocol.ControllerListener}

func (sn *serverNode) serveController() error {
	const kind = protocol.ControllerListener
	l := sn.life
	apis := maps.Clone(l.apis[kind])
	apis[int16(kmsg.ApiVersions)] = api.ApiVersions(api.Env{Kind: kind, ClusterID: sn.shared.ClusterID, NodeID: l.n.id, Image: l.host.Metadata.Replayer.Image})
	cfg := sn.ServerConfig(config.Listener{Name: listenerName(kind)}, kind)
	cfg.Preface, cfg.Handover, cfg.AdmitHandover = []byte(raftlog.Preface), sn.echo, sn.guard.AdmitRaft
	srv, err := server.New(cfg, sn.protect(kind, slices.Collect(maps.Values(apis))), sn.shared.Log)
	if err != nil {
		return err
	}
	ln := countingListener{sn.process.Listen(controllerPort), sn}
	l.run("the controller listener", func(ctx context.Context) error { return srv.Serve(ctx, ln) })
	l.run("client quotas", sn.shared.Quotas.Run)
	return nil
}

// echo takes the place of Raft, so that a client can check which bytes were handed over.
func (sn *serverNode) echo(nc net.Conn) {
	sn.run.w.ops.Go(func() {
		defer func() { _ = nc.Close() }()
		_, _ = io.Copy(nc, nc) // The client notices an error.
	})
}

func (sn *serverNode) Listen(_ context.Context, l config.Listener) (net.Listener, error) {
	return countingListener{sn.process.Listen(l.Port), sn}, nil
}

func (sn *serverNode) ServerConfig(l config.Listener, kind protocol.ListenerKind) server.Config {
	limits := sn.run.limits
	cfg := server.Config{
		Listener:           l.Name,
		Kind:               kind,
		MaxFrame:           limits.maxFrame,
		MaxUnanswered:      limits.maxUnanswered,
		MaxRequestMemory:   maxRequestMemory,
		IdleTimeout:        limits.idleTimeout,
		FrameTimeout:       transferTimeout,
		WriteTimeout:       transferTimeout,
		Connections:        sn.connections[kind],
		Memory:             sn.memory[kind],
		Latencies:          &sn.latencies,
		Turns:              sn.shared.Turns,
		RequireAccessRules: true,
	}
	if l.Name != secureListener {
		cfg.IsFromNode = access.IsBetweenNodes
	}
	return cfg
}

// WrapAPIs also gives the plain handlers to the simulated network, over which the driver sends its own requests.
func (sn *serverNode) WrapAPIs(kind protocol.ListenerKind, apis []server.API) []server.API {
	sn.life.serveAll(kind, apis)
	return sn.protect(kind, apis)
}

func (sn *serverNode) protect(kind protocol.ListenerKind, apis []server.API) []server.API {
	return sn.handlers.watch(sn.shared.Quotas.Enforce(kind, sn.guard.Protect(kind, apis)))
}

// SetConnectionLimits keeps the seed's limits.
func (*serverNode) SetConnectionLimits(config.Connections) {}

// accepted returns the sockets of the node's listeners, including those that a server has yet to accept.
func (sn *serverNode) accepted() []*simnet.Conn {
	return slices.DeleteFunc(sn.process.Conns(), func(c *simnet.Conn) bool { return portOf(c.LocalAddr()) > securePort })
}

// addUnread notes the address of a client that never reads.
func (sn *serverNode) addUnread(address net.Addr) {
	sn.run.mu.Lock()
	defer sn.run.mu.Unlock()
	sn.unread = append(sn.unread, address.String())
}

// isBehindUnreadResponses reports whether the node is still closing the connections of clients that never read, and
// they are so many that this may outlast a client's patience. With the seeds' memory, one such connection can hold a
// whole budget until its write times out.
func (sn *serverNode) isBehindUnreadResponses() bool {
	sn.run.mu.Lock()
	unread := sn.unread
	sn.run.mu.Unlock()
	isUnread := func(c *simnet.Conn) bool { return slices.Contains(unread, c.RemoteAddr().String()) }
	return time.Duration(len(unread))*transferTimeout > patience && slices.ContainsFunc(sn.accepted(), isUnread)
}

// countingListener notes when a node is full. It counts the sockets itself, so that the loss of a connection is not
// excused on the server's word.
type countingListener struct {
	net.Listener
	node *serverNode
}

func (l countingListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	s := l.node.run
	if len(l.node.accepted()) >= min(s.limits.maxConnections, cmp.Or(s.limits.capacity, server.Unlimited)) {
		l.node.lastFull.Store(wait.Stamp(time.Now()))
		s.count(&s.w.check.fullListeners)
	}
	return nc, err
}
