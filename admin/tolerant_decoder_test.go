package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// failingDecoder counts the calls in which it could have waited for its registry.
type failingDecoder struct{ waits int }

func (d *failingDecoder) Decode(ctx context.Context, _ *Record) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	d.waits++
	return errors.New("the registry is down")
}

func TestFailedRegistryIsAskedAgainOnlyAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failing := new(failingDecoder)
		tolerant := TolerantDecoder(failing)
		for _, wantWaits := range []int{1, 1, 2, 2} {
			var r Record
			if err := tolerant.Decode(t.Context(), &r); err != nil || r.DecodeError != "the registry is down" || failing.waits != wantWaits {
				t.Errorf("got %v and the reason %q after %d waits, want %d waits", err, r.DecodeError, failing.waits, wantWaits)
			}
			time.Sleep(decoderPause / 2)
		}
	})
}
