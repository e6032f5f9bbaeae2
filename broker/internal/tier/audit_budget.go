package tier

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// minAuditBytes is the least that a request counts, so that the rate also limits the requests.
const minAuditBytes = 1 << 20

var errAuditOff = errors.New("klamm.remote.audit.bytes.per.second is 0")

// auditBudget gives its callers their turns in order, so that neither tiering nor the backup starves.
type auditBudget struct {
	mu   sync.Mutex
	free time.Time // when the next request may begin
}

// AuditInterval returns the pause between two passes that read objects back, or 0 if that is off.
func (s *Service) AuditInterval() time.Duration {
	if s.cfg.AuditBytesPerSecond == 0 {
		return 0
	}
	return s.cfg.AuditInterval
}

// AdmitAudit waits until the budget for reading back allows one more request, and counts it. It
// fails if reading back is off.
func (s *Service) AdmitAudit(ctx context.Context, bytes int64) error {
	if s.AuditInterval() == 0 {
		return errAuditOff
	}
	cost := time.Duration(float64(max(bytes, minAuditBytes)) / float64(s.cfg.AuditBytesPerSecond) * float64(time.Second))
	s.budget.mu.Lock()
	pause := max(time.Until(s.budget.free), 0)
	s.budget.free = time.Now().Add(pause + cost)
	s.budget.mu.Unlock()
	wait.Sleep(ctx, pause)
	return ctx.Err()
}

// AuditPassSeconds estimates how long it takes to read back the partitions that this broker leads,
// if nothing else uses the budget. It is 0 if reading back is off.
func (s *Service) AuditPassSeconds() int64 {
	if s.AuditInterval() == 0 {
		return 0
	}
	var bytes int64
	for _, t := range s.all() {
		m := t.auditable()
		if m == nil {
			continue
		}
		for _, segment := range m.Segments {
			// The index and the producer snapshot take a request each.
			bytes += max(segment.Bytes, minAuditBytes) + 2*minAuditBytes
		}
	}
	return bytes / s.cfg.AuditBytesPerSecond
}

// watchAuditPace warns daily while a pass far exceeds the interval. It does not wait for the next
// pass, which may be a year away.
func (s *Service) watchAuditPace(ctx context.Context) {
	for pause := time.Hour; wait.Sleep(ctx, pause); pause = 24 * time.Hour {
		seconds := s.AuditPassSeconds()
		if float64(seconds) > 2*max(s.AuditInterval(), time.Hour).Seconds() {
			s.log.Warn().Int64("pass_seconds", seconds).
				Msg("a pass of the bucket's audit takes over twice its interval; raise klamm.remote.audit.bytes.per.second to find damage sooner")
		}
	}
}
