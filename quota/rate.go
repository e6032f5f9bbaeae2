package quota

import (
	"math"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
)

// Unlimited is the rate of whom nothing holds back.
const Unlimited int64 = math.MaxInt64

// Rate holds bytes to so many a second, as an average over a window. Bytes are
// counted after they have gone, so one answer may be larger than what the rate
// has left; the next ones wait until that is made up for. After a window it is
// forgotten, as in Kafka: the lowest rate still lets something through in each.
type Rate struct {
	// window is replication.quota.window.num times …size.seconds; the bytes of one
	// size may go at once.
	window, size time.Duration

	mu sync.Mutex
	// passed are the bytes of each size that the window is made of, the latest in
	// current, which began at since.
	passed  []int64
	current int
	since   time.Time
	perSec  float64
	owed    float64 // bytes that have gone beyond the rate, as of at
	at      time.Time
	limited bool
}

// NewRate returns a rate without a limit.
func NewRate(windows int, size time.Duration) *Rate {
	return &Rate{
		window: saturate.Duration(windows, size), size: size,
		passed: make([]int64, min(windows, mostPassed)), since: time.Now(),
	}
}

// mostPassed bounds how much of the window BytesPerSecond looks back on.
const mostPassed = 1000

// Set changes the rate; what has gone counts for the new one too.
func (r *Rate) Set(bytesPerSecond int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settleLocked(time.Now())
	if r.limited = bytesPerSecond < Unlimited; !r.limited {
		r.owed = 0
	}
	r.perSec = float64(max(1, bytesPerSecond))
	r.settleLocked(r.at)
}

// BytesIn returns how many bytes the rate allows in a time, up to math.MaxInt32.
func (r *Rate) BytesIn(d time.Duration) int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.limited {
		return math.MaxInt32
	}
	return int32(min(r.perSec*d.Seconds(), math.MaxInt32))
}

// Add counts bytes that have gone.
func (r *Rate) Add(bytes int) {
	if bytes <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.turnLocked(now)
	r.passed[r.current] += int64(bytes)
	if !r.limited {
		return
	}
	r.settleLocked(now)
	r.owed += float64(bytes)
	r.settleLocked(r.at)
}

// BytesPerSecond returns what has gone lately, limited or not, as an average over the
// window.
func (r *Rate) BytesPerSecond() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.turnLocked(now)
	sum := int64(0)
	for _, bytes := range r.passed {
		sum += bytes
	}
	over := saturate.Add(saturate.Duration(len(r.passed)-1, r.size), now.Sub(r.since))
	return float64(sum) / max(over, r.size).Seconds()
}

// turnLocked forgets what has left the window.
func (r *Rate) turnLocked(now time.Time) {
	turns := int(min(now.Sub(r.since)/r.size, time.Duration(len(r.passed))))
	for range turns {
		r.current = (r.current + 1) % len(r.passed)
		r.passed[r.current] = 0
	}
	if turns > 0 {
		r.since = r.since.Add(now.Sub(r.since).Truncate(r.size))
	}
}

// Wait returns how long nothing may go, 0 where it may now. It may be longer by
// then: others ask too.
func (r *Rate) Wait() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.limited {
		return 0
	}
	r.settleLocked(time.Now())
	beyond := r.owed - r.perSec*r.size.Seconds()
	if beyond <= 0 {
		return 0
	}
	// Rounded up: whoever comes back then is not to find a rest of nothing.
	return time.Duration(math.Ceil(beyond / r.perSec * float64(time.Second)))
}

// settleLocked takes off what the rate has let go since the last time.
func (r *Rate) settleLocked(now time.Time) {
	r.owed = max(0, r.owed-r.perSec*now.Sub(r.at).Seconds())
	r.owed = min(r.owed, r.perSec*r.window.Seconds())
	r.at = now
}
