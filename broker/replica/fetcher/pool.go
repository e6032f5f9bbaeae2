package fetcher

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// Conn is one connection to a broker.
type Conn interface {
	// Request sends a request in the highest version that both sides support, and returns the
	// response. After an error the connection is unusable.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Close() error
}

// Config configures a Pool. Zero values select the defaults.
type Config struct {
	// Node is this broker, Epoch its broker epoch.
	Node  protocol.NodeID
	Epoch func() protocol.BrokerEpoch
	// Addr returns a broker's inter-broker address as HOST:PORT. ok is false if it is unknown.
	Addr func(id protocol.NodeID) (addr string, ok bool)
	// Dial opens a connection.
	Dial func(ctx context.Context, addr string) (Conn, error)
	// DialBroker, if set, replaces Dial and Timeout. It verifies the broker's identity, and
	// its connections time out on lack of progress, so a slow response is never abandoned.
	DialBroker func(ctx context.Context, id protocol.NodeID, addr string) (Conn, error)
	// PerSource is the number of fetchers for each leader (num.replica.fetchers). Default 1.
	PerSource int
	// A leader holds a fetch for up to MaxWait, until it has MinBytes (replica.fetch.wait.max.ms,
	// replica.fetch.min.bytes). Defaults 500 ms and 1.
	MaxWait  time.Duration
	MinBytes int32
	// MaxBytes and PartitionBytes limit a response (replica.fetch.response.max.bytes,
	// replica.fetch.max.bytes). Defaults 10 MiB and 1 MiB.
	MaxBytes, PartitionBytes int32
	// PartitionBytesGrow lets the partitions that are behind share the rest of MaxBytes.
	PartitionBytesGrow bool
	// Backoff is the pause after a connection has failed, and the longest one after a partition has
	// failed (replica.fetch.backoff.ms). Default 1 s.
	Backoff time.Duration
	// Timeout (request.timeout.ms) bounds a request beyond MaxWait. Default 30 s.
	Timeout time.Duration
	// Throttle limits the fetches of throttled, out-of-sync replicas
	// (follower.replication.throttled.rate). Default: no limit.
	Throttle *quota.Rate
}

func (c *Config) setDefaults() {
	def := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	def(&c.MaxWait, 500*time.Millisecond)
	def(&c.Backoff, time.Second)
	def(&c.Timeout, 30*time.Second)
	if c.Throttle == nil {
		c.Throttle = quota.NewRate(1, time.Second)
	}
	if c.PerSource == 0 {
		c.PerSource = 1
	}
	if c.MinBytes == 0 {
		c.MinBytes = 1
	}
	if c.MaxBytes == 0 {
		c.MaxBytes = 10 << 20
	}
	if c.PartitionBytes == 0 {
		c.PartitionBytes = 1 << 20
	}
}

// Pool holds the fetchers of a broker.
type Pool struct {
	cfg    Config
	log    zerolog.Logger
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	fetchers map[share]*fetcher
	at       map[*replica.Partition]*fetcher
}

// share identifies one of a leader's fetchers.
type share struct {
	source protocol.NodeID
	number int
	lane   lane
}

// placement is a partition and the fetcher that it needs.
type placement struct {
	partition *replica.Partition
	share
	// hasCaughtUp becomes that of its entry.
	hasCaughtUp bool
}

// New returns a pool without fetchers.
func New(cfg Config, log zerolog.Logger) *Pool {
	cfg.setDefaults()
	p := &Pool{
		cfg: cfg, log: log.With().Str("component", "fetcher").Logger(),
		fetchers: make(map[share]*fetcher), at: make(map[*replica.Partition]*fetcher),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close ends all fetchers and waits for them.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true // no fetcher is started from here on
	p.mu.Unlock()
	p.cancel()
	p.group.Wait()
}

// Update implements replica.Puller.
func (p *Pool) Update(follow []replica.Following, leave []*replica.Partition) {
	places := make([]placement, len(follow))
	for i, following := range follow {
		at, _, _ := following.TryPosition() // after a rewrite, its fetcher corrects the lane
		places[i] = placement{partition: following.Partition, share: share{source: following.Leader, lane: firstLane(at)}}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	for _, partition := range leave {
		p.leaveLocked(partition)
	}
	p.placeLocked(places)
}

// placeLocked gives each partition the fetcher of its placement, whose number it chooses.
func (p *Pool) placeLocked(places []placement) {
	// The removals come first, because they can end a fetcher.
	for i := range places {
		place := &places[i]
		place.number = p.number(place.partition)
		if before := p.at[place.partition]; before != nil && before.share != place.share {
			p.leaveLocked(place.partition)
		}
	}
	added := make(map[*fetcher][]placement)
	for _, place := range places {
		f := p.fetchers[place.share]
		if f == nil {
			f = newFetcher(p, place.share)
			p.fetchers[place.share] = f
		}
		p.at[place.partition] = f
		added[f] = append(added[f], place)
	}
	for f, partitions := range added {
		f.add(partitions)
		if !f.started {
			f.started = true
			p.group.Go(f.run)
		}
	}
}

// Resize changes the number of fetchers for each leader.
func (p *Pool) Resize(perSource int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if perSource < 1 || perSource == p.cfg.PerSource || p.closed {
		return
	}
	p.cfg.PerSource = perSource
	var moving []placement
	for partition, f := range p.at {
		if f.number != p.number(partition) {
			moving = append(moving, placement{partition: partition, share: f.share})
		}
	}
	p.placeLocked(moving)
	p.log.Info().Int("fetchers", perSource).Int("moved", len(moving)).Msg("resized the replica fetcher pool")
}

// Recheck makes the fetchers check their throttled partitions again, after the rate or the set of
// throttled replicas has changed.
func (p *Pool) Recheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.fetchers {
		if f.lane == laneThrottled {
			f.mu.Lock()
			f.enqueueAllLocked()
			f.mu.Unlock()
		}
		wait.Signal(f.changed)
	}
}

func (p *Pool) leaveLocked(partition *replica.Partition) {
	f := p.at[partition]
	if f == nil {
		return
	}
	delete(p.at, partition)
	if f.remove(partition) == 0 {
		delete(p.fetchers, f.share)
		f.cancel()
	}
}

// number hashes a partition to one of its leader's fetchers.
func (p *Pool) number(partition *replica.Partition) int {
	id := partition.TopicID()
	h := uint32(partition.TopicPartition().Partition)
	for _, b := range id {
		h = 31*h + uint32(b)
	}
	return int(h % uint32(p.cfg.PerSource))
}
