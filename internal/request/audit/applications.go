package audit

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol/server"
)

// The permissions of an application suffice for some changes of its group or its transaction. Each
// principal therefore has its own budget for these, and can neither flood the log nor hide the
// changes of another principal.
const (
	principalBurstBytes, principalBytesPerSecond = 8 << 20, 1 << 10
	// fixedLineBytes is about the size of a line without the texts that its client chooses.
	fixedLineBytes = 256
)

// Applications also send some of these requests routinely. For example, a consumer that assigns its own
// partitions commits exactly as a tool resets offsets. Such a request is recorded repeatBurst times,
// and then once per repeatInterval.
const repeatBurst, repeatInterval = 10, time.Hour

// maxTracked bounds the principals, and the repeated requests, that are remembered.
const maxTracked = 50_000

// limits has a limit for each key. It keeps only hashes, because a client chooses the length of its texts.
type limits[K comparable] struct {
	seed  maphash.Seed
	rate  rate.Limit
	burst int

	mu     sync.Mutex
	byHash map[uint64]*limit
}

func newLimits[K comparable](r rate.Limit, burst int) *limits[K] {
	return &limits[K]{seed: maphash.MakeSeed(), rate: r, burst: burst, byHash: map[uint64]*limit{}}
}

func (l *limits[K]) of(key K) *limit {
	hash := maphash.Comparable(l.seed, key)
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.byHash[hash]; known != nil {
		return known
	}
	for arbitrary := range l.byHash {
		if len(l.byHash) < maxTracked {
			break
		}
		delete(l.byHash, arbitrary)
	}
	l.byHash[hash] = &limit{rate: rate.NewLimiter(l.rate, l.burst)}
	return l.byHash[hash]
}

// repeatedRequest identifies the requests that count as repeats of each other.
type repeatedRequest struct {
	principal, clientID string
	address             netip.Addr
	api                 int16
	resources           string
}

// isTool reports whether a client calls itself klamm's command or Kafka's admin client. A false claim
// only uses up the budget of its own principal.
func isTool(clientID string) bool {
	return clientID == wire.CommandClientID || strings.HasPrefix(clientID, "adminclient-")
}

// applicationEvent starts the line of a change that an application may make. It returns nil, which
// writes nothing, if the change is left out.
func (l *Log) applicationEvent(req *server.Request, c *change) *zerolog.Event {
	var repeats int64
	if c.mayBeRoutine && !isTool(req.ClientID) {
		resources := strings.Join(slices.Sorted(slices.Values(c.resources.items)), "\n")
		own := l.repeats.of(repeatedRequest{req.Conn.Principal, req.ClientID, req.Conn.Address(), req.Key, resources})
		if !own.rate.Allow() {
			own.dropped.Add(1)
			return nil
		}
		repeats = own.dropped.Swap(0)
	}
	size := fixedLineBytes + min(len(req.ClientID), maxText) + c.resources.bytes + c.details.bytes
	e := l.limited(l.principals.of(req.Conn.Principal), size, "change")
	if repeats > 0 {
		e.Int64("repeats", repeats)
	}
	return e
}
