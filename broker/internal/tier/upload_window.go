package tier

import (
	"context"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// initialUploads is the size of a window that knows nothing of its link yet. S3 takes 2 GB/s on that many connections.
	initialUploads = 24
	// leastUploads is the size to which failures can shrink a window.
	leastUploads = 4
	// fastUploadRate, in bytes per second, is the rate of an upload whose link has room for more.
	fastUploadRate = 4 << 20
)

// UploadWindow limits concurrent uploads to what the link to the bucket carries. Hundreds of connections on a
// saturated link starve each other until they time out, and each such upload starts again from its first byte.
//
// The window shrinks by one with each failure. While at least half of it is sending, it grows by one with each
// success, but beyond its initial size only if the upload was fast.
//
// limitedStore cannot do this: it follows the store's requests to slow down, which apply to all operations and
// all brokers, and say nothing about this broker's link.
type UploadWindow struct {
	mu            sync.Mutex
	initial, most int
	size, used    int
	// sending counts the calls of Measure. The other holders of room may be waiting for the rate limit, or be
	// indexing or committing.
	sending int
	freed   wait.Broadcast
}

// limit sets the largest size. A window that the operator has configured begins with that size.
func (w *UploadWindow) limit(most int, isConfigured bool) {
	initial := most
	if !isConfigured {
		initial = min(most, initialUploads)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if initial != w.initial || most != w.most {
		w.initial, w.most, w.size = initial, most, initial
		w.freed.Notify()
	}
}

// Acquire waits for room for one upload. Release must follow, unless it fails.
func (w *UploadWindow) Acquire(ctx context.Context) error {
	for {
		ok, freed := w.tryAcquire()
		if ok {
			return nil
		}
		if !wait.Receive(ctx, freed) {
			return ctx.Err()
		}
	}
}

// tryAcquire takes room for one upload. If there is none, it returns a channel that is closed when there may be.
func (w *UploadWindow) tryAcquire() (ok bool, freed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.used >= w.size {
		return false, w.freed.Changed()
	}
	w.used++
	return true, nil
}

// Release ends an upload.
func (w *UploadWindow) Release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used--
	w.freed.Notify()
}

// Measure runs one attempt to upload some bytes, and adapts the window to its result.
func (w *UploadWindow) Measure(ctx context.Context, bytes int64, upload func() error) error {
	w.mu.Lock()
	w.sending++
	w.mu.Unlock()
	began := time.Now()
	err := upload()
	isFast := time.Since(began).Seconds()*fastUploadRate <= float64(bytes)

	w.mu.Lock()
	defer w.mu.Unlock()
	wasBusy := 2*w.sending >= w.size
	w.sending--
	switch {
	case ctx.Err() != nil: // That says nothing about the link.
	case err != nil:
		w.size = max(w.size-1, min(leastUploads, w.most))
	case wasBusy && (isFast || w.size < w.initial):
		w.size = min(w.size+1, w.most)
		w.freed.Notify()
	}
	return err
}
