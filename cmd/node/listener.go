package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// applyLimits applies the node's budget to the listeners.
func (n *node) applyLimits(ctx context.Context) {
	b := n.Budget
	requestBytes := b.RequestBytes
	if queued := n.Config.Network.MaxQueuedBytes; queued > 0 {
		requestBytes = queued
	}
	n.memory = server.NewMemory(requestBytes)
	n.memory.LimitCopying(b.CopyBufferBytes)
	n.memory.LimitWaitingResponses(b.WaitingResponseBytes)
	n.connections = map[protocol.ListenerKind]*server.Connections{
		protocol.BrokerListener:     server.NewConnections(server.ConnectionLimits{}),
		protocol.ControllerListener: server.NewConnections(server.ConnectionLimits{}),
	}
	n.ClientConnections = n.connections[protocol.BrokerListener]
	n.limits = n.newConnectionLimits()
	n.limits.set(n.Config.Dynamic.Connections)
	_ = n.limits.resolve(ctx, zerolog.DebugLevel) // before the first connection; run reports failures
	if n.Config.Telemetry.MetricsListener != "" {
		n.latencies = map[protocol.ListenerKind]*server.Latencies{protocol.BrokerListener: {}, protocol.ControllerListener: {}}
	}
	brokers, controllers := b.Connections(n.Config.Node.IsBroker, n.Config.Node.IsController)
	n.connections[protocol.BrokerListener].SetCapacity(brokers)
	n.connections[protocol.ControllerListener].SetCapacity(controllers)

	n.Log.Info().Int("open_files", b.Descriptors).Int64("memory_bytes", b.MemoryBytes).Str("memory_source", b.MemorySource).
		Int("processors", b.Processors).
		Int("broker_connections", brokers).Int("controller_connections", controllers).Int32("request_max_bytes", n.maxFrame()).
		Msg("resource limits")
	if _, set := n.Config.Static["socket.request.max.bytes"]; set && n.maxFrame() < n.Config.Network.MaxRequestBytes {
		n.Log.Warn().Int32("request_max_bytes", n.maxFrame()).Msg("socket.request.max.bytes is lowered to an eighth of the memory limit")
	}
}

func (n *node) maxFrame() int32 {
	return int32(min(int64(n.Config.Network.MaxRequestBytes), n.Budget.FrameBytes))
}

// ServerConfig returns the settings that all listeners of the node have in common.
func (n *node) ServerConfig(listener config.Listener, kind protocol.ListenerKind) server.Config {
	memory := n.memory
	if kind == protocol.ControllerListener && n.Config.Node.IsBroker {
		// A forwarded request holds the broker's memory while the controller handles it.
		memory = server.NewMemory(n.Budget.RequestBytes / 4)
		memory.LimitWaitingResponses(n.Budget.WaitingResponseBytes)
	}
	cfg := server.Config{
		Listener:         listener.Name,
		Kind:             kind,
		MaxFrame:         n.maxFrame(),
		MaxRequestMemory: n.Budget.SingleRequestBytes,
		Connections:      n.connections[kind],
		Latencies:        n.latencies[kind],
		IdleTimeout:      n.Config.Network.IdleTimeout,
		SendBuffer:       n.Config.Network.SendBuffer,
		ReceiveBuffer:    n.Config.Network.ReceiveBuffer,
		Memory:           memory,
		Turns:            n.Turns,
		IsFromNode:       n.isFromNode(listener, kind),
	}
	n.authorization.configure(&cfg)
	return cfg
}

// Listen binds a listener; the error names it.
func (n *node) Listen(ctx context.Context, listener config.Listener) (net.Listener, error) {
	ln := n.bound.take(listener.Address())
	if ln == nil {
		var err error
		if ln, err = new(net.ListenConfig).Listen(ctx, "tcp", listener.Address()); err != nil {
			return nil, fmt.Errorf("listener %s: %w", listener, err)
		}
	}
	if backlog := n.Config.Network.Backlog; backlog > 0 {
		if err := server.SetBacklog(ln, backlog); err != nil {
			return nil, errors.Join(fmt.Errorf("backlog of listener %s: %w", listener, err), ln.Close())
		}
	}
	return ln, nil
}

// SetConnectionLimits applies changed limits without waiting.
func (n *node) SetConnectionLimits(cfg config.Connections) { n.limits.set(cfg) }
