package admin

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestErrorNamesTheBrokersThatWereSilentDuringTheOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s silences
		s.await("asked-earlier:1")
		time.Sleep(time.Minute)
		began := time.Now()
		s.await("frozen:1")
		s.await("responding:1")
		time.Sleep(2 * time.Second)
		s.end("responding:1")
		s.await("responding:1")
		s.await("frozen:1")

		timeout := errors.New("timeout")
		const want = "timeout; there was no response from the broker at frozen:1"
		if err := s.explain(timeout, began, time.Second); err.Error() != want || !errors.Is(err, timeout) {
			t.Errorf("got %q, want %q", err, want)
		}
	})
}
