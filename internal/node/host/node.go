package host

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// Node is what the roles of a node share. No field changes once a role runs.
type Node struct {
	Config *config.Config
	// Static holds the keys of server.properties.
	Static    config.Lookup
	ClusterID string
	// Dirs are all directories of the node. The first holds the metadata log.
	Dirs   []*storage.Dir
	Budget resources.Budget
	// SkipIdleWrites is storage.StoreConfig.SkipIdleWrites.
	SkipIdleWrites bool

	Log zerolog.Logger
	// RequestLog limits repeated messages. It is for what clients or peers can cause at any rate.
	RequestLog zerolog.Logger
	// LogLevel is what the BROKER_LOGGER config reads and sets; nil is the level of the process.
	LogLevel api.LogLevel
	// Metrics is nil without klamm.metrics.listener. A component registers its metrics once it exists.
	Metrics *telemetry.Metrics
	// Tasks collects the failures of background tasks that have no kind of problem of their own.
	Tasks failure.Board

	// Turns admits the work of clients. It is nil in a simulation.
	Turns *turns.Scheduler

	Security  *security.Security
	Quotas    *clientquota.Quotas
	Listeners Listeners
	// ClientConnections are those of the broker's listeners. It is nil in a simulation.
	ClientConnections *server.Connections
	Metadata          *Metadata
	Volume            Volume
	// CaughtUp reports that the node has the current metadata, so that the authorizer can
	// admit clients other than super users. It may be called repeatedly.
	CaughtUp func()

	// Simulated is zero on a machine.
	Simulated SimulatedNode
}

// SimulatedNode connects the quorum member to a simulated network and disk. Any field may be zero.
type SimulatedNode struct {
	// Network opens all outgoing connections.
	Network func(ctx context.Context, addr string) (net.Conn, error)
	// OpenRaftStore replaces Bolt, which needs real files.
	OpenRaftStore func() (raftlog.Store, error)
	// TrailingEntries replaces the 10,240 Raft entries behind a snapshot, which a run of seconds would never exceed.
	TrailingEntries uint64
}

// Listeners applies what all listeners of a node have in common.
type Listeners interface {
	// Listen binds a listener's address.
	Listen(context.Context, config.Listener) (net.Listener, error)
	// ServerConfig returns a listener's limits and hooks, without its TLS and SASL settings.
	ServerConfig(config.Listener, protocol.ListenerKind) server.Config
	// WrapAPIs adds quotas, access rules and auditing to handlers.
	WrapAPIs(protocol.ListenerKind, []server.API) []server.API
	// SetConnectionLimits applies changed limits without waiting.
	SetConnectionLimits(config.Connections)
}

// Quorum is how a node reaches the controllers, whether or not it is one of them.
type Quorum interface {
	// Leader returns the active controller or NoNode, and a channel that is closed when that changes.
	Leader() (protocol.NodeID, <-chan struct{})
	Address(protocol.NodeID) (string, bool)
	// Controllers returns those that may be active although Leader does not say so.
	Controllers() []protocol.NodeID
	// Connector returns the function that connects to controllers.
	Connector(client.Config) Connect
	// Resign gives up the leadership of the quorum, if this node has it.
	Resign()
	// PollWrites returns for how many of its calls a write to the Raft store has been pending.
	PollWrites() int
}

// BrokerParams are the parameters of the broker role.
type BrokerParams struct {
	*Node
	Platform
	Quorum Quorum
	// Lost is closed when the metadata log has failed.
	Lost <-chan struct{}
	// Created receives the broker before it registers.
	Created func(*broker.Broker)
	// BeforeLoad may refuse to load the logs. Its image includes the broker's registration.
	BeforeLoad func(*metadata.Image) error
	// Ready is called once the listeners accept connections.
	Ready func()
}

// LogDirs returns the directories that hold partitions (log.dirs).
func (n *Node) LogDirs() []*storage.Dir {
	var dirs []*storage.Dir
	for _, dir := range n.Dirs {
		if slices.Contains(n.Config.Dirs.Log, dir.Path()) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// DetectsEarly reports whether fast failure detection may undercut these timeouts. It does not
// if the operator has set one of them.
func (n *Node) DetectsEarly(timeouts ...string) bool {
	for _, key := range timeouts {
		if _, set := n.Static(key); set {
			return false
		}
	}
	return n.Config.Controller.FastFailureDetection
}

// FencesEarly reports whether a silent broker may be fenced before its session expires.
func (n *Node) FencesEarly() bool { return n.DetectsEarly("broker.session.timeout.ms") }

// Advertised returns listeners as endpoints for a registration. A listener without a host gets this
// machine's name, which depends on the hosts that the node has advertised earlier.
func (n *Node) Advertised(listeners []config.Listener, earlier func() []string) ([]record.Endpoint, error) {
	machine := sync.OnceValues(func() (string, error) { return ownname.Find(earlier(), n.Log) })
	var out []record.Endpoint
	for _, l := range listeners {
		if l.Host == "" {
			name, err := machine()
			if err != nil {
				return nil, fmt.Errorf("listener %s: advertised.listeners names no host, and this machine's name is unknown: %w", l, err)
			}
			l.Host = name
		}
		out = append(out, record.Endpoint{
			Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: securityProtocols[l.Protocol],
		})
	}
	return out, nil
}

// securityProtocols are the ids of SecurityProtocol.java.
var securityProtocols = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}
