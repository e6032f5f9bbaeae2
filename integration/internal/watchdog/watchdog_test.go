package watchdog

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// recorded is a test whose failures are only recorded.
type recorded struct {
	*testing.T
	failure string
}

func (r *recorded) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestHangingTestIsNamedAndReleased(t *testing.T) {
	hanging, released := &recorded{T: t}, make(chan struct{})
	w := watchOf(hanging, func(testing.TB) time.Duration { return time.Hour })
	OnExpiry(hanging, func() { close(released) })
	go w.expire(hanging, time.Hour)
	<-released
	<-Context(hanging).Done()
	if want := t.Name() + " has not finished after 1h0m0s"; !strings.HasPrefix(hanging.failure, want) {
		t.Errorf("got the failure %q, want %q", hanging.failure, want)
	}
}

func TestDeadlineCancelsTheContext(t *testing.T) {
	hanging := &recorded{T: t}
	watchOf(hanging, func(testing.TB) time.Duration { return time.Millisecond })
	<-Context(hanging).Done()
	if hanging.failure == "" {
		t.Error("the test has not failed")
	}
}

func TestFinishedTestDoesNotExpire(t *testing.T) {
	var finished *recorded
	var w *watch
	t.Run("finished", func(t *testing.T) {
		finished = &recorded{T: t}
		w = watchOf(finished, allowance)
	})
	w.expire(finished, limit)
	if finished.failure != "" {
		t.Errorf("got the failure %q", finished.failure)
	}
}
