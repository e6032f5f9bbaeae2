package clientquota

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// strictSince has the first versions that know THROTTLING_QUOTA_EXCEEDED (KIP-599).
var strictSince = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.CreatePartitions: 3, kmsg.DeleteTopics: 5}

// Mutations charges the partitions that one request creates or deletes. The methods
// of a nil Mutations admit everything.
type Mutations struct {
	buckets *buckets
	grant   grant
	mode    chargeMode
	until   atomic.Pointer[time.Time]
}

// Mutations returns the quota of a request, or nil if q is nil or the client has none.
func (q *Quotas) Mutations(principal, clientID string, req kmsg.Request) *Mutations {
	if q == nil {
		return nil
	}
	g, ok := q.rules.Load().find(Mutation, principal, clientID)
	if !ok {
		return nil
	}
	m := &Mutations{buckets: &q.buckets[Mutation], grant: g}
	if req.GetVersion() >= strictSince[kmsg.Key(req.Key())] {
		m.mode = unlessInDebt
	}
	return m
}

// Admit charges the partitions of one topic. It admits any number of them unless the
// client is in debt. Clients of older versions are never refused, only throttled.
func (m *Mutations) Admit(partitions int) error {
	if m == nil {
		return nil
	}
	wait, ok := m.buckets.charge(m.grant, partitions, m.mode)
	if wait > 0 {
		m.until.Store(new(time.Now().Add(wait)))
	}
	if !ok {
		return protocol.Errorf(protocol.ErrThrottlingQuotaExceeded, "The throttling quota has been exceeded.")
	}
	return nil
}

// Report sets throttle_time_ms to what is left of the client's wait.
func (m *Mutations) Report(resp kmsg.Response) {
	if m == nil {
		return
	}
	if until := m.until.Load(); until != nil {
		resp.(kmsg.SetThrottleResponse).SetThrottle(millis(time.Until(*until)))
	}
}
