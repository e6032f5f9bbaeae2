package node

import (
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
)

func TestOneRequestCostsAtMostAGibibyteOnAnyMachine(t *testing.T) {
	n := &node{Node: host.Node{Config: new(config.Config), Budget: resources.Limits{MemoryBytes: 1 << 40}.Budget()}}
	n.Config.Network.MaxRequestBytes = 100 << 20
	if cfg := n.ServerConfig(config.Listener{}, protocol.BrokerListener); cfg.MaxRequestMemory != 1<<30 || cfg.MaxFrame != 100<<20 {
		t.Errorf("a request may cost %d bytes, and its frame may have %d", cfg.MaxRequestMemory, cfg.MaxFrame)
	}
}
