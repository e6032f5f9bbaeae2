package tier

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadWindowFollowsTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w UploadWindow
		w.limit(100, false)
		for range initialUploads { // These wait for the rate limit, so they say nothing about the link.
			if err := w.Acquire(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		// upload ends 200 uploads of 16 MiB, one after the other. A backlog keeps the window full.
		upload := func(ctx context.Context, hasBacklog bool, took time.Duration, err error) int {
			for range 200 {
				if w.sending = 0; hasBacklog {
					w.sending = w.size / 2 // the other uploads are being indexed
				}
				// The sleep advances the fake clock by the duration of the upload.
				_ = w.Measure(ctx, 16<<20, func() error { time.Sleep(took); return err })
			}
			return w.size
		}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		for _, step := range []struct {
			name      string
			got, want int
		}{
			{"fast uploads without a backlog", upload(t.Context(), false, time.Second, nil), 24},
			{"slow uploads", upload(t.Context(), true, time.Minute, nil), 24},
			{"fast uploads", upload(t.Context(), true, time.Second, nil), 100},
			{"cancelled uploads", upload(cancelled, true, time.Second, context.Canceled), 100},
			{"failures", upload(t.Context(), true, time.Minute, io.ErrUnexpectedEOF), 4},
			{"slow uploads after failures", upload(t.Context(), true, time.Minute, nil), 24},
		} {
			if step.got != step.want {
				t.Errorf("after %s the window has %d uploads, want %d", step.name, step.got, step.want)
			}
		}
	})
}
