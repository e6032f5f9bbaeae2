package audit

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"github.com/klamm/klamm/protocol/server"
)

// Some requests of operators cannot be told from routine traffic. For example, a consumer that assigns its own
// partitions commits exactly as a tool resets offsets. The consumer keeps repeating its request, and the tool does not.
const (
	// A client's requests about one resource are recorded repeatBurst times, and then once per repeatInterval.
	repeatBurst, repeatInterval = 10, time.Hour
	// maxSenders bounds the pairs of client and resource that are remembered.
	maxSenders = 10_000
)

type sender struct {
	principal, clientID string
	address             netip.Addr
	api                 int16
	resource            string
}

// repeats limits the events of each sender.
type repeats struct {
	seed maphash.Seed

	mu     sync.Mutex
	limits map[uint64]*limit // by the sender's hash, because a client chooses the length of its texts
}

func (r *repeats) limitOf(s sender) *limit {
	key := maphash.Comparable(r.seed, s)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limits[key] == nil {
		if r.limits == nil || len(r.limits) == maxSenders {
			r.limits = make(map[uint64]*limit)
		}
		r.limits[key] = &limit{rate: rate.NewLimiter(rate.Every(repeatInterval), repeatBurst)}
	}
	return r.limits[key]
}

// routineEvent starts the line of a change that may be routine. It returns nil, which writes nothing, if the change is left out.
func (l *Log) routineEvent(req *server.Request, resource string) *zerolog.Event {
	own := l.repeats.limitOf(sender{req.Conn.Principal, req.ClientID, req.Conn.Address(), req.Key, resource})
	if !own.rate.Allow() {
		own.dropped.Add(1)
		return nil
	}
	e := l.limited(&l.routine, "change")
	if n := own.dropped.Swap(0); n > 0 {
		e.Int64("repeats", n)
	}
	return e
}
