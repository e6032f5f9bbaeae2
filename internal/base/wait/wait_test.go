package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestReceiveWithinEndsAtTheFirstEvent(t *testing.T) {
	for _, c := range []struct {
		name                  string
		signal, limit, cancel time.Duration
		received              bool
	}{
		{"signal", time.Second, time.Hour, time.Hour, true},
		{"limit", time.Hour, time.Second, time.Hour, false},
		{"context", time.Hour, time.Hour, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.cancel)
			defer cancel()
			wake := make(chan struct{}, 1)
			defer time.AfterFunc(c.signal, func() { Signal(wake) }).Stop()
			began := time.Now()
			if got := ReceiveWithin(ctx, wake, c.limit); got != c.received || time.Since(began) != time.Second {
				t.Errorf("%s first: got %t after %v, want %t after 1s", c.name, got, time.Since(began), c.received)
			}
		})
	}
}
