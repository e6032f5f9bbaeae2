package clientquota

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/quota"
)

// Window is a number of periods of one size. The zero value is Kafka's default.
type Window struct {
	Num  int
	Size time.Duration
}

// maxWindow keeps sums of durations from overflowing.
const maxWindow = 24 * time.Hour

func (w Window) withDefaults() Window {
	size := min(cmp.Or(w.Size, time.Second), maxWindow)
	return Window{min(cmp.Or(w.Num, 11), int(maxWindow/size)), size}
}

func (w Window) length() time.Duration { return time.Duration(w.Num) * w.Size }

func (w Window) newRate() *quota.Rate { return quota.NewRate(w.Num, w.Size) }

// Config is what Quotas are made from.
type Config struct {
	// Clients is quota.window.num and quota.window.size.seconds.
	Clients Window
	// Mutations is controller.quota.window.num and controller.quota.window.size.seconds.
	Mutations Window
	// Lookup resolves the host name of an IP quota. The default asks the system.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Tasks, if set, gets the failures of lookups.
	Tasks *failure.Board
}

// Quotas enforces the client quotas on one node. It is safe for concurrent use.
type Quotas struct {
	cfg     Config
	log     zerolog.Logger
	buckets [kinds]buckets

	rules    atomic.Pointer[rules]              // nil without quotas
	resolved atomic.Pointer[map[string]float64] // the rates of rules.hosts, by address
	changed  chan struct{}                      // size 1
	// published identifies the quotas that rules were made from. Only Publish uses it.
	published []*metadata.Quota
}

// New returns quotas that limit nobody until Publish is called.
func New(cfg Config, log zerolog.Logger) *Quotas {
	cfg.Clients, cfg.Mutations = cfg.Clients.withDefaults(), cfg.Mutations.withDefaults()
	if cfg.Lookup == nil {
		cfg.Lookup = net.DefaultResolver.LookupNetIP
	}
	clients := cfg.Clients
	q := &Quotas{cfg: cfg, log: log, changed: make(chan struct{}, 1), buckets: [kinds]buckets{
		Produce:    {window: clients, burst: clients.Size, limit: maxDebt, forgives: true},
		Fetch:      {window: clients, burst: clients.Size, limit: maxDebt, maxThrottle: maxFetchThrottle},
		Request:    {window: clients, burst: clients.length(), limit: min(clients.length(), maxDebt)},
		Mutation:   {window: cfg.Mutations, burst: cfg.Mutations.length(), limit: maxDebt},
		Connection: {window: clients, burst: clients.length(), limit: maxConnectionDelay},
	}}
	for kind := range kinds {
		q.buckets[kind].byHolder = make(map[entity]*bucket)
	}
	q.resolved.Store(new(map[string]float64))
	return q
}

// Publish implements replay.Subscriber. Calls must not overlap.
func (q *Quotas) Publish(_ *metadata.Delta, img *metadata.Image) {
	// Images share the quotas of an entity until one of them changes.
	var current []*metadata.Quota
	for _, quotas := range img.Quotas() {
		current = append(current, &quotas[0])
	}
	if slices.Equal(current, q.published) {
		return
	}
	q.published = current
	q.rules.Store(newRules(img))
	wait.Signal(q.changed)
}

// Run drops idle buckets and resolves the host names of IP quotas until ctx ends.
func (q *Quotas) Run(ctx context.Context) error {
	ticker := time.NewTicker(idleAfter)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-q.changed:
		case <-ticker.C:
			for kind := range kinds {
				q.buckets[kind].expire()
			}
		}
		q.resolveHosts(ctx)
	}
}
