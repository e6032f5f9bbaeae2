package quorum

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestResponsesNameTheClientsListenerAndNoWildcard(t *testing.T) {
	own, second, unadvertised := voterOn(1, ownDisk), voterOn(2, protocol.UUID{2}), voterOn(3, protocol.UUID{3})
	own.Endpoints[0].Host, unadvertised.Endpoints[0].Host = "0.0.0.0", "0.0.0.0"
	second.Endpoints = append(second.Endpoints, record.VoterEndpoint{Name: "TLS", Host: "secure2", Port: 9094})
	unadvertised.Endpoints = append(unadvertised.Endpoints, record.VoterEndpoint{Name: "TLS", Host: "0.0.0.0", Port: 9094})
	c := fakeController(t, dynamicQuorum(own, second, unadvertised))
	c.registration = &kmsg.ControllerRegistrationRequest{Listeners: []kmsg.ControllerRegistrationRequestListener{{Host: "advertised1", Port: 9093}}}
	for _, want := range []struct {
		listener string
		id       protocol.NodeID
		addr     string
	}{
		{"CONTROLLER", 1, "advertised1:9093"},
		{"CONTROLLER", 2, "node2:9093"},
		{"CONTROLLER", 3, ""},
		{"TLS", 2, "secure2:9094"},
		{"TLS", 3, ""},
	} {
		var got string
		if host, port, ok := c.endpointOn(want.listener)(want.id); ok {
			got = protocol.JoinAddress(host, int32(port))
		}
		if got != want.addr {
			t.Errorf("on %s, node %d is at %q, want %q", want.listener, want.id, got, want.addr)
		}
	}
}
