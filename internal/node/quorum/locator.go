package quorum

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// locateInterval is the time between two searches for voters.
const locateInterval = time.Second

// locations maps a voter, as the metadata log records it, to the address where it
// responded. An entry stops applying when the record changes.
type locations map[raftlog.Voter]string

// apply replaces the recorded addresses in voters. l may be nil.
func (l *locations) apply(voters []raftlog.Voter) []raftlog.Voter {
	if l == nil {
		return voters
	}
	for i, v := range voters {
		if addr, ok := (*l)[v]; ok {
			voters[i].Endpoint = addr
		}
	}
	return voters
}

// locator finds the voters of a dynamic quorum whose recorded addresses do not lead to
// them. Correcting a record takes a leader, and electing one takes working addresses, so
// the locator looks for each voter, by identity, among the bootstrap servers and the
// initial voters. Once there is a leader, each voter corrects its own record (voterRecord).
type locator struct {
	*controllerRole
	found locations
}

func (l *locator) run(ctx context.Context) error {
	for {
		if quorum := l.voters.log(); quorum.Version > 0 && quorum.Voters != nil {
			l.search(ctx, l.voters.list(quorum.Voters))
		}
		if !wait.Tick(ctx, locateInterval) {
			return nil
		}
	}
}

// search looks for the voters that have not been found yet, and for all of them while
// there is no leader.
func (l *locator) search(ctx context.Context, voters []raftlog.Voter) {
	addrs := make([]string, len(voters))
	var searches sync.WaitGroup
	for i, v := range voters {
		if v.ID != l.own.ID && (l.found[v] == "" || !l.engine.HasLeader()) {
			searches.Go(func() { addrs[i] = l.locate(ctx, v) })
		}
	}
	searches.Wait()
	found := make(locations)
	for i, v := range voters {
		addr := cmp.Or(addrs[i], l.found[v])
		if addr == "" {
			continue
		}
		found[v] = addr
		if addr != v.Endpoint && addr != l.found[v] {
			l.Log.Warn().Int32("peer", int32(v.ID)).Str("recorded", v.Endpoint).Str("endpoint", addr).
				Msg("a voter did not respond at its recorded address but was found at another; check its advertised.listeners")
		}
	}
	if !maps.Equal(found, l.found) {
		l.found = found
		l.voters.located.Store(&found)
	}
}

// locate returns the first address at which the voter responds, or "". Raft verifies the
// directory id when it connects.
func (l *locator) locate(ctx context.Context, v raftlog.Voter) string {
	for _, addr := range l.candidates(v) {
		attempt, cancel := context.WithTimeout(ctx, requestTimeout(l.Node))
		conn, err := l.connect(attempt, v.ID, addr)
		cancel()
		if err == nil {
			_ = conn.Close()
			return addr
		}
	}
	return ""
}

// candidates returns the addresses at which to look for a voter, the recorded one first.
func (l *locator) candidates(v raftlog.Voter) (usable []string) {
	all := []string{v.Endpoint}
	for _, initial := range l.voters.initial {
		if initial.ID == v.ID && !l.maySpeakOtherProtocol(initial) {
			all = append(all, initial.Endpoint)
		}
	}
	for _, addr := range append(all, l.Config.Quorum.Bootstrap...) {
		if host, _, err := protocol.SplitAddress(addr); err == nil && !dial.IsWildcard(host) && !slices.Contains(usable, addr) {
			usable = append(usable, addr)
		}
	}
	return usable
}

// maySpeakOtherProtocol reports whether the log records an address for a listener that this node
// has with another security protocol, or no longer has, as while the controllers are switched to TLS.
func (l *locator) maySpeakOtherProtocol(at raftlog.Voter) bool {
	listeners := l.Config.Listeners.Controller
	recorded := l.voters.log().Voters
	if recorded == nil {
		return false
	}
	for _, v := range recorded.Voters {
		for _, e := range v.Endpoints {
			if v.ID == at.ID && e.Address() == at.Endpoint {
				return !slices.ContainsFunc(listeners, func(own config.Listener) bool {
					return own.Name == e.Name && own.Protocol == listeners[0].Protocol
				})
			}
		}
	}
	return false
}
