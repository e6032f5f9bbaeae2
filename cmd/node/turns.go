package node

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/telemetry"
)

// openTurns creates the scheduler of client work. The caller closes the signal after the listeners.
func (n *node) openTurns() (*turns.IdleSignal, error) {
	idle, err := turns.NewIdleSignal()
	if err == nil {
		n.Turns = turns.NewForProcess(n.Budget.Processors, idle.Await)
	}
	return idle, err
}

// isFromNode returns server.Config.IsFromNode for a listener, or nil if nodes do not use the listener.
func (n *node) isFromNode(listener config.Listener, kind protocol.ListenerKind) func(*server.Request) bool {
	if kind == protocol.BrokerListener && listener.Name != n.Config.Listeners.InterBroker {
		return nil
	}
	return func(req *server.Request) bool {
		conn := req.Conn
		if !access.IsBetweenNodes(req) || conn.LoggingIn() {
			return false
		}
		isAllowed, isNamed := n.authorization.guard.MayActAsNode(conn)
		if isNamed || !isAllowed {
			return isNamed
		}
		// Every client may act as a node here. Where clients log in beside the brokers, their claim is not enough.
		if conn.Principal == server.Anonymous || kind == protocol.ControllerListener {
			return true
		}
		// A proxy, such as Istio's sidecar, hides the address.
		return n.Turns.IsNodeHost(conn.Address()) || n.Security.IsOwnPrincipal(listener.Name, conn.Principal)
	}
}

func (n *node) registerTurns(m *telemetry.Metrics) {
	m.Gauge("klamm_waiting_logins", "New connections that wait for their first turn.", func() float64 { return float64(n.Turns.Backlog().Logins) })
	m.Gauge("kafka_network_requestchannel_requestqueuesize", "Requests that wait for their turn.", func() float64 { return float64(n.Turns.Backlog().Requests) })
}
