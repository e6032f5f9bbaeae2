package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage/vfs"
)

// applyLimits applies the node's budget to the listeners.
func (n *node) applyLimits(ctx context.Context) {
	b := n.budget
	requestBytes := b.RequestBytes
	if queued := n.cfg.Network.MaxQueuedBytes; queued > 0 {
		requestBytes = queued
	}
	n.memory = server.NewMemory(requestBytes)
	n.memory.LimitWaitingResponses(b.WaitingResponseBytes)
	n.connections = map[protocol.ListenerKind]*server.Connections{
		protocol.BrokerListener:     server.NewConnections(server.ConnectionLimits{}),
		protocol.ControllerListener: server.NewConnections(server.ConnectionLimits{}),
	}
	n.limits = n.newConnectionLimits()
	n.limits.set(n.cfg.Dynamic.Connections)
	n.limits.resolve(ctx, zerolog.DebugLevel) // before the first connection; run reports failures
	if n.cfg.Telemetry.MetricsListener != "" {
		n.latencies = map[protocol.ListenerKind]*server.Latencies{protocol.BrokerListener: {}, protocol.ControllerListener: {}}
	}
	brokers, controllers := b.Connections(n.cfg.Node.IsBroker, n.cfg.Node.IsController)
	n.connections[protocol.BrokerListener].SetCapacity(brokers)
	n.connections[protocol.ControllerListener].SetCapacity(controllers)

	n.log.Info().Int("open_files", b.Descriptors).Int64("memory_bytes", b.MemoryBytes).Str("memory_source", b.MemorySource).
		Int("broker_connections", brokers).Int("controller_connections", controllers).Int32("request_max_bytes", n.maxFrame()).
		Msg("resource limits")
	if _, set := n.cfg.Static["socket.request.max.bytes"]; set && n.maxFrame() < n.cfg.Network.MaxRequestBytes {
		n.log.Warn().Int32("request_max_bytes", n.maxFrame()).Msg("socket.request.max.bytes is lowered to an eighth of the memory limit")
	}
}

func (n *node) maxFrame() int32 {
	return int32(min(int64(n.cfg.Network.MaxRequestBytes), n.budget.FrameBytes))
}

// serverConfig is what all listeners of the node have in common.
func (n *node) serverConfig(listener config.Listener, kind protocol.ListenerKind) server.Config {
	memory := n.memory
	if kind == protocol.ControllerListener && n.cfg.Node.IsBroker {
		// A forwarded request holds the broker's memory while the controller handles it.
		memory = server.NewMemory(n.budget.RequestBytes / 4)
		memory.LimitWaitingResponses(n.budget.WaitingResponseBytes)
	}
	cfg := server.Config{
		Listener:         listener.Name,
		Kind:             kind,
		MaxFrame:         n.maxFrame(),
		MaxRequestMemory: n.budget.RequestBytes,
		Connections:      n.connections[kind],
		Latencies:        n.latencies[kind],
		IdleTimeout:      n.cfg.Network.IdleTimeout,
		SendBuffer:       n.cfg.Network.SendBuffer,
		ReceiveBuffer:    n.cfg.Network.ReceiveBuffer,
		Memory:           memory,
	}
	n.authorization.configure(&cfg)
	return cfg
}

// listen binds a listener; the error names it.
func (n *node) listen(ctx context.Context, listener config.Listener) (net.Listener, error) {
	ln := n.bound.take(listener.Address())
	if ln == nil {
		var err error
		if ln, err = new(net.ListenConfig).Listen(ctx, "tcp", listener.Address()); err != nil {
			return nil, fmt.Errorf("listener %s: %w", listener, err)
		}
	}
	if backlog := n.cfg.Network.Backlog; backlog > 0 {
		if err := server.SetBacklog(ln, backlog); err != nil {
			return nil, errors.Join(fmt.Errorf("backlog of listener %s: %w", listener, err), ln.Close())
		}
	}
	return ln, nil
}

// serve opens the client listeners.
func (h *brokerHalf) serve(ctx context.Context, clients *stage, meta *metadata) error {
	cfg := h.n.cfg
	fetch := brokerapi.FetchConfig{
		MaxBytes: cfg.Broker.FetchMaxBytes, RackAware: cfg.Broker.RackAware, Throttle: h.throttles.leader, Quota: h.n.quotas,
		// A configured 0 means no sessions, which FetchConfig writes as -1.
		SessionSlots: cmp.Or(cfg.Broker.FetchSessions, -1), SessionPartitions: h.n.budget.SessionPartitions,
	}
	apiConfig := broker.APIConfig{
		KRaftVersion:       meta.kraftVersion,
		Static:             h.configs.static,
		RequestTimeout:     cfg.Broker.RequestTimeout,
		TokenSecretKey:     cfg.Tokens.SecretKey,
		Forward:            h.requests,
		LogLevel:           h.n.opts.logLevel(),
		AutoCreate:         h.autoCreate,
		Transactions:       h.transactions,
		Problems:           h.problems,
		ControllerProblems: h.controllerProblems,
		Data: append(brokerapi.WithLogReports(h.replicas, brokerapi.NewLogDirs(h.broker, h.replicas, h.store, h.replicas, h.n.asked).APIs()),
			h.transactions.Produce(brokerapi.NewProduce(h.broker, h.replicas, h.n.asked)).API(),
			brokerapi.NewFetch(fetch, h.broker, h.replicas, h.n.asked).API(),
			brokerapi.NewListOffsets(h.broker, h.replicas, h.n.asked).API(),
			brokerapi.NewDeleteRecords(h.broker, h.replicas, h.n.asked).API(),
			brokerapi.NewOffsetForLeaderEpoch(h.broker, h.replicas, h.n.asked).API(),
			brokerapi.NewDescribeProducers(h.broker, h.replicas).API(),
		),
	}
	apiConfig.ValidateSecurity = h.n.security.Validate
	apiConfig.MetadataLog = &brokerapi.MetadataLog{Records: meta.log, Committed: meta.replayer.Replayed, FS: vfs.OS(), Dir: meta.dir, Log: h.n.asked}
	h.serveGroups(&apiConfig)
	return h.openListeners(ctx, clients, h.n.wrapAPIs(protocol.BrokerListener, h.broker.APIs(apiConfig)))
}
