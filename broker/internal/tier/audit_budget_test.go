package tier

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func TestTheAuditBudgetLimitsBytesAndRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := New(Config{AuditBytesPerSecond: 1 << 20, AuditInterval: time.Hour}, zerolog.Nop()), time.Now()
		for _, step := range []struct {
			bytes int64
			at    time.Duration
		}{{0, 0}, {8 << 20, time.Second}, {100, 9 * time.Second}, {100, 10 * time.Second}} {
			if err := s.AdmitAudit(t.Context(), step.bytes); err != nil || time.Since(began) != step.at {
				t.Errorf("a request for %d bytes began after %v with the error %v, want after %v", step.bytes, time.Since(began), err, step.at)
			}
		}
	})
}

func TestARateOfZeroTurnsTheAuditOff(t *testing.T) {
	s := New(Config{AuditInterval: time.Hour}, zerolog.Nop())
	if err := s.AdmitAudit(t.Context(), 1); !errors.Is(err, errAuditOff) || s.AuditInterval() != 0 {
		t.Errorf("got the error %v and the interval %v", err, s.AuditInterval())
	}
}
