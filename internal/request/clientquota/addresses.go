package clientquota

import (
	"context"
	"net/netip"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
)

const (
	// maxConnectionDelay is the longest that a connection waits for its turn (KIP-612).
	maxConnectionDelay = time.Second
	lookupTimeout      = 2 * time.Second
)

func addressName(address netip.Addr) string { return address.Unmap().WithZone("").String() }

// AdmitConnection charges a new connection to its address. It returns how long the
// first request must wait, or false if the connection must be closed.
func (q *Quotas) AdmitConnection(address netip.Addr) (wait time.Duration, ok bool) {
	r := q.rules.Load()
	if r == nil {
		return 0, true
	}
	holder := entity{userScope: named, user: addressName(address)}
	g := grant{rate: r.rates[Connection][holder], rule: holder, holder: holder}
	if g.rate == 0 {
		g.rate = (*q.resolved.Load())[holder.user]
	}
	if g.rate == 0 {
		g.rule = entity{userScope: byDefault}
		g.rate = r.rates[Connection][g.rule]
	}
	if g.rate == 0 {
		return 0, true
	}
	return q.buckets[Connection].charge(g, 1, withinLimit)
}

var resolveTask = failure.Task{
	Work:     "resolve the host of a connection_creation_rate quota, so the quota does not apply",
	Step:     "check the name server, or delete the quota",
	Patience: time.Minute,
}

// resolveHosts gives each address the lowest quota of the hosts that have it.
func (q *Quotas) resolveHosts(ctx context.Context) {
	resolved := make(map[string]float64)
	defer q.resolved.Store(&resolved)
	var failed error
	defer func() { q.cfg.Tasks.Report(resolveTask, failed) }()
	r := q.rules.Load()
	if r == nil {
		return
	}
	for host, rate := range r.hosts {
		lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
		addresses, err := q.cfg.Lookup(lookup, "ip", host)
		cancel()
		if err != nil && ctx.Err() == nil {
			failed = err
			q.log.Warn().Err(err).Str("host", host).Msg("cannot resolve the host of a connection_creation_rate quota; it does not apply")
		}
		for _, address := range addresses {
			if other, ok := resolved[addressName(address)]; !ok || rate < other {
				resolved[addressName(address)] = rate
			}
		}
	}
}
