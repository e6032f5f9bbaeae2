package server

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server/internal/quantile"
)

// Phase is a part of a request's time.
type Phase int

const (
	// QueueTime lasts from the complete frame until the handler starts. It includes decoding,
	// and waits for a turn, memory, a quota and the connection's earlier responses.
	QueueTime Phase = iota
	// LocalTime is the time in the handler.
	LocalTime
	// RemoteTime lasts from then until Answer.Wait has returned. It is zero without a Wait.
	RemoteTime
	// TotalTime lasts from the complete frame until the response can be written.
	TotalTime
	phases
)

// timedSlots are the requests whose phases are recorded. Each adds about 30 series to a scrape.
var timedSlots = [...]int16{protocol.KeyProduce, consumerFetch, followerFetch, anyFetch, int16(kmsg.Metadata)}

// measurement follows one request. The zero value records nothing.
type measurement struct {
	stats    *apiStats
	received time.Time // zero if the request has no handler
	// started and handled are when the handler began and returned, counted from received.
	started, handled time.Duration
	waits            bool
}

// elapsed returns the request's age. It reads the clock only if the phases are recorded.
func (m *measurement) elapsed() time.Duration {
	if m.stats == nil || m.stats.phases == nil {
		return 0
	}
	return time.Since(m.received)
}

// finish records the error codes and the times of a complete answer.
func (m *measurement) finish(a *Answer, version int16) {
	if m.stats == nil {
		return
	}
	ErrorCounter{m.stats}.addAnswer(a, version)
	if !m.received.IsZero() {
		m.observe(time.Since(m.received))
	}
}

func (m *measurement) observe(total time.Duration) {
	m.stats.latency.observe(total)
	h := m.stats.phases
	if h == nil {
		return
	}
	var remote time.Duration
	if m.waits {
		remote = total - m.handled
	}
	h[QueueTime].Observe(m.started)
	h[LocalTime].Observe(m.handled - m.started)
	h[RemoteTime].Observe(remote)
	h[TotalTime].Observe(total)
}

// EachQuantile calls visit with the given quantiles of each phase of Produce, Metadata, Fetch,
// FetchConsumer and FetchFollower. They cover the last one to two minutes, or the time since
// the previous call if that is longer. An API without a request in that time is left out.
func (l *Latencies) EachQuantile(now time.Time, quantiles []float64, visit func(request string, p Phase, q float64, d time.Duration)) {
	for i, slot := range timedSlots {
		for phase := range phases {
			counts := l.recent(now, i, phase)
			for _, q := range quantiles {
				if d, ok := counts.Quantile(q); ok {
					visit(requestName(slot), phase, q, d)
				}
			}
		}
	}
}

// recent returns the recent durations of a phase of timedSlots[i].
func (l *Latencies) recent(now time.Time, i int, phase Phase) quantile.Counts {
	// The lock covers the sum too, so that a window never gets older counts after newer ones.
	l.mu.Lock()
	defer l.mu.Unlock()
	var counts quantile.Counts
	for s := range l.statsOf(timedSlots[i]) {
		counts.Add(&s.phases[phase])
	}
	return l.windows[i][phase].Recent(now, counts)
}
