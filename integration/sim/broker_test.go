package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/role"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

// brokerParams are what cmd/node gives to broker/role, on the simulated platform.
func (l *life) brokerParams() (p host.BrokerParams, err error) {
	l.host.Budget = resources.Limits{Descriptors: 1024, MemoryBytes: 256 << 20}.Budget()
	l.host.Budget.CleanerBytes = 16 << 10 // a config below 1 MiB would make all dynamic configs invalid
	if servers := l.n.w.net.servers; servers != nil {
		err = servers.open(l, l.host)
	}
	return host.BrokerParams{
		Node: l.host, Platform: l.platform(), Quorum: quorumView{l}, Lost: l.lost,
		Created: func(b *broker.Broker) { l.broker = b }, BeforeLoad: func(*metadata.Image) error { return nil }, Ready: func() {},
	}, err
}

func (l *life) platform() host.Platform {
	n := l.n
	p := host.Platform{
		FS: l.disk, BootID: fmt.Sprint(n.boots), Now: n.now, Peers: l.connector,
		LockFileID: func(dir string) (string, bool) { return fmt.Sprint(n.id, dir), true },
		Simulation: host.Simulation{
			Serve:  func(apis []server.API) { l.serveAll(protocol.BrokerListener, apis) },
			Loaded: l.loaded, Groups: l.slowGroups, ResumeBytes: 256,
		},
	}
	// A sync of the volume hides a missing sync of any file, so most seeds keep the default, which they rarely reach.
	if n.w.mix.synced && n.w.seed%3 == 1 {
		p.Simulation.SharedSyncLogs = 1
	}
	if n.w.net.servers != nil {
		p.Simulation.Serve = nil // The broker opens its listeners.
		p.Peers = func(cfg client.Config) host.Connect {
			return l.host.Connector(listenerName(protocol.BrokerListener), cfg, nil)
		}
	}
	if n.w.mix.tiered {
		p.Bucket, p.Source, p.Simulation.SweepInterval = n.bucket(), n.w.tiers.source, 500*time.Millisecond+37
	}
	if n.w.mix.mirrors {
		p.MirrorSource = l.mirrorSource
	}
	if n.w.mix.backup {
		p.Simulation.ObjectBytes = n.w.backups.objectBytes
	}
	return p
}

// runBroker starts the broker role, and returns once l.broker is set.
func (l *life) runBroker(p host.BrokerParams) {
	ctx, stop := context.WithCancel(l.ctx)
	l.stop = stop
	created, setBroker := make(chan struct{}), p.Created
	release := sync.OnceFunc(func() { close(created) })
	p.Created = func(b *broker.Broker) {
		setBroker(b)
		release()
	}
	l.group.Go(func() {
		defer release()
		err := role.Run(ctx, p)
		if ctx.Err() == nil || err != nil {
			l.taskEnded("the broker", err)
		}
		close(l.stopped)
		l.n.w.ring()
	})
	<-created
}

func (l *life) loaded(services host.Loaded) {
	l.recovered(services.Store)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.store, l.repl, l.problems = services.Store, services.Replicas, services.Problems
}

// connector connects to other nodes over the simulated network, with the timeouts of protocol/client.
func (l *life) connector(cfg client.Config) host.Connect {
	return func(ctx context.Context, _ protocol.NodeID, addr string) (host.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, l.n.config.Network.ConnectTimeout)
		defer cancel()
		c, err := l.n.w.net.dial(ctx, l.n, addr)
		if err != nil {
			return nil, err
		}
		return peerConn{c, cfg.StallTimeout}, nil
	}
}

// peerConn is a connection that a broker has opened.
type peerConn struct {
	*conn
	stallTimeout time.Duration // 0 for none
}

func (c peerConn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.stallTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.stallTimeout)
		defer cancel()
	}
	return c.conn.Request(ctx, req)
}

// quorumView implements host.Quorum.
type quorumView struct{ *life }

func (q quorumView) Leader() (protocol.NodeID, <-chan struct{}) {
	if q.follower != nil {
		return q.follower.Leader()
	}
	current, changed := q.member.Leadership()
	return current.Leader, changed
}

func (q quorumView) Address(id protocol.NodeID) (string, bool) {
	_, _, ok := q.n.w.controllerEndpoint(id)
	return hostPort(id, protocol.ControllerListener), ok
}

func (q quorumView) Controllers() (ids []protocol.NodeID) {
	for _, c := range q.n.w.controllers() {
		ids = append(ids, c.id)
	}
	return ids
}

func (q quorumView) Connector(cfg client.Config) host.Connect {
	if q.n.w.net.servers != nil {
		return q.host.Connector(listenerName(protocol.ControllerListener), cfg, nil)
	}
	return q.connector(cfg)
}

// Resign is called only when a disk hangs. The simulated quorum has elections of its own.
func (q quorumView) Resign() {
	if q.n.w.mix.sickness == "" && !q.n.w.mix.remedies {
		q.n.w.failf("node %d takes its disk for hanging", q.n.id)
	}
}

func (quorumView) PollWrites() int { return 0 }

// noListeners is a host.Listeners for a broker that opens none, and has no quotas or ACLs.
type noListeners struct{ host.Listeners }

func (noListeners) WrapAPIs(_ protocol.ListenerKind, apis []server.API) []server.API { return apis }
func (noListeners) SetConnectionLimits(config.Connections)                           {}

// reported returns the messages of a running broker's problems of one kind.
func (n *node) reported(kind problem.Kind) (messages []string) {
	for _, p := range n.running().problems() {
		if p.Kind == kind {
			messages = append(messages, p.Message)
		}
	}
	return messages
}
