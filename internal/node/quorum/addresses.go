package quorum

import (
	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Address returns where this node reaches a controller. For itself that is the bound
// address, because a port mapping often cannot be reached from behind it.
func (c *controllerRole) Address(id protocol.NodeID) (string, bool) {
	if id == c.own.ID {
		return c.local, true
	}
	return c.voterAddress(id)
}

// voterAddress returns where other nodes reach a controller.
func (c *controllerRole) voterAddress(id protocol.NodeID) (string, bool) {
	for _, v := range c.voters.all() {
		if v.ID == id {
			return v.Endpoint, true
		}
	}
	return c.follower.Address(id)
}

// Connector verifies this controller's own certificate against the name under which other nodes
// reach it, because the node connects to its bound address, which may be a wildcard.
func (c *controllerRole) Connector(cfg client.Config) host.Connect {
	return c.Node.Connector(c.ControllerListener(), cfg, func(id protocol.NodeID, addr string) string {
		if id != c.own.ID || addr != c.local {
			return ""
		}
		if name, _, ok := c.endpoint(id); ok {
			return name
		}
		return c.registration.Listeners[0].Host
	})
}

// endpointOn returns the function that finds a controller for the responses of a listener.
// A client must be sent to the listener of the same name, whose protocol it speaks.
func (c *controllerRole) endpointOn(listener string) func(protocol.NodeID) (string, uint16, bool) {
	if listener == c.voters.names[0] {
		return c.endpoint
	}
	return func(id protocol.NodeID) (string, uint16, bool) {
		if voters := c.voters.log().Voters; voters != nil {
			for _, v := range voters.Voters {
				for _, e := range v.Endpoints {
					if v.ID == id && e.Name == listener {
						return e.Host, e.Port, !dial.IsWildcard(e.Host)
					}
				}
			}
		}
		if registered, ok := c.Metadata.Replayer.Image().Controller(id); ok {
			e, ok := api.Endpoint(registered.Endpoints, listener)
			return e.Host, e.Port, ok && !dial.IsWildcard(e.Host)
		}
		return "", 0, false
	}
}

// endpoint returns the address of a controller for a response. It is never a wildcard.
func (c *controllerRole) endpoint(id protocol.NodeID) (string, uint16, bool) {
	addr, _ := c.voterAddress(id)
	host, port, err := protocol.SplitAddress(addr)
	usable := err == nil && !dial.IsWildcard(host)
	if !usable && id == c.own.ID && len(c.registration.Listeners) > 0 && c.voters.version() > 0 {
		return c.registration.Listeners[0].Host, c.registration.Listeners[0].Port, true
	}
	return host, port, usable
}
