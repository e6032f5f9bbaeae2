package quorum

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/raftlog"
)

func TestLocatorSkipsAnInitialAddressWithAnotherProtocol(t *testing.T) {
	recorded := snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: []record.Voter{{
		ID: 2, Endpoints: []record.VoterEndpoint{{Name: "OLD", Host: "b", Port: 1}, {Name: "NEW", Host: "b", Port: 2}},
	}}}}
	for oldProtocol, want := range map[string][]string{
		"PLAINTEXT": {"b:2", "c:2"},
		"SSL":       {"b:2", "b:1", "c:2"},
		"":          {"b:2", "c:2"}, // this node no longer has the listener
	} {
		cfg := &config.Config{Quorum: config.Quorum{Bootstrap: []string{"b:2", "0.0.0.0:2", "c:2"}}}
		cfg.Listeners.Controller = []config.Listener{{Name: "NEW", Protocol: "SSL"}}
		if oldProtocol != "" {
			cfg.Listeners.Controller = append(cfg.Listeners.Controller, config.Listener{Name: "OLD", Protocol: oldProtocol})
		}
		l := locator{controllerRole: &controllerRole{
			Node:   &host.Node{Config: cfg},
			voters: &voterSet{log: func() snapshot.Quorum { return recorded }, initial: []raftlog.Voter{{ID: 2, Endpoint: "b:1"}}},
		}}
		if got := l.candidates(raftlog.Voter{ID: 2, Endpoint: "b:2"}); !slices.Equal(got, want) {
			t.Errorf("if the initial listener speaks %q: got %v, want %v", oldProtocol, got, want)
		}
	}
}
