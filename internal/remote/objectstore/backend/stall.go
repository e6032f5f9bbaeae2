package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

const (
	// forwardRate, in bytes a second, is how fast a gateway that buffers an upload is expected to pass it on.
	forwardRate = 8 << 20
	// maxStretch limits the factor by which timeouts lengthen the wait for a response.
	maxStretch = 8
	// largeUpload separates records from manifests and marks, whose quick responses say nothing about them.
	largeUpload = 64 << 10
)

var errStalled = errors.New("the request made no progress")

// patience learns how long a store takes to respond to the requests that can be slow. All others keep
// objectstore.StallTimeout, so that readers and the broker's check soon notice the end of an outage.
type patience struct{ smallUploads, largeUploads, listings stretch }

// stretch is the factor by which one kind of request waits longer for its response.
type stretch struct {
	mu     sync.Mutex
	factor float64
}

func (s *stretch) of(wait time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(max(s.factor, 1) * float64(wait))
}

// observe leaves room for twice the time that a request has waited. The factor falls only slowly.
func (s *stretch) observe(waited, usual time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.factor = min(max(0.9*s.factor, 2*float64(waited)/float64(usual)), maxStretch)
}

func (p *patience) stretchFor(r *http.Request) *stretch {
	keys, _ := strconv.Atoi(r.URL.Query().Get("max-keys"))
	switch {
	case r.Method == http.MethodPut && r.ContentLength >= largeUpload:
		return &p.largeUploads
	case r.Method == http.MethodPut:
		return &p.smallUploads
	case keys == maxPageKeys: // It may have to pass many delete markers.
		return &p.listings
	}
	return new(stretch)
}

type roundTripperFunc func(*http.Request) (*http.Response, error)

func (f roundTripperFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// watch cancels requests when ctx ends or the store stalls. The time that the caller takes to
// supply or consume bytes, for example under a rate limit, does not count.
func (p *patience) watch(ctx context.Context, pool http.RoundTripper) roundTripperFunc {
	return func(request *http.Request) (*http.Response, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		stretch := p.stretchFor(request)
		usual := objectstore.StallTimeout + saturate.Duration(request.ContentLength/forwardRate, time.Second)
		stall := newStallTimer(cancel, stretch.of(usual))
		defer stall.Stop()
		request = request.WithContext(ctx)
		if request.Body != nil && request.ContentLength > 0 {
			request.Body = &requestBody{request.Body, request.ContentLength, stall}
		} else {
			stall.awaitResponse()
		}
		response, err := pool.RoundTrip(request)
		if sent := stall.sent.Load(); sent != nil && (err == nil || errors.Is(context.Cause(ctx), errStalled)) {
			stretch.observe(time.Since(*sent), usual)
		}
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
			cancel(nil)
			return nil, err
		}
		// S3 confirms a PUT or DELETE without a body. minio-go would discard a web server's page unseen.
		if request.Method != http.MethodGet && response.StatusCode == http.StatusOK {
			if n, _ := response.Body.Read(make([]byte, 1)); n > 0 {
				response.Body.Close()
				cancel(nil)
				return nil, errUnconfirmed
			}
		}
		if request.Header.Get("Range") == "" || response.StatusCode >= http.StatusMultipleChoices {
			response.Body = limitedBody{io.LimitReader(response.Body, maxDocumentBytes), response.Body}
		}
		response.Body = responseBody{response.Body, stall, cancel}
		return response, nil
	}
}

// stallTimer cancels one request.
type stallTimer struct {
	*time.Timer
	forResponse time.Duration
	wait        atomic.Int64              // the time.Duration with which it was last started
	sent        atomic.Pointer[time.Time] // when the transport had taken the whole request
}

func newStallTimer(cancel context.CancelCauseFunc, forResponse time.Duration) *stallTimer {
	t := &stallTimer{forResponse: forResponse}
	t.wait.Store(int64(objectstore.StallTimeout))
	t.Timer = time.AfterFunc(objectstore.StallTimeout, func() {
		cancel(fmt.Errorf("%w for %v", errStalled, time.Duration(t.wait.Load()).Round(time.Second)))
	})
	return t
}

func (t *stallTimer) start(wait time.Duration) {
	t.wait.Store(int64(wait))
	t.Reset(wait)
}

func (t *stallTimer) awaitResponse() {
	t.sent.Store(new(time.Now()))
	t.start(t.forResponse)
}

type requestBody struct {
	io.ReadCloser
	left  int64
	stall *stallTimer
}

func (b *requestBody) Read(p []byte) (int, error) {
	running := b.stall.Stop()
	n, err := b.ReadCloser.Read(p)
	b.left -= int64(n)
	if running && b.left > 0 {
		b.stall.start(objectstore.StallTimeout)
	} else if running {
		b.stall.awaitResponse()
	}
	return n, err
}

type responseBody struct {
	io.ReadCloser
	stall  *stallTimer
	cancel context.CancelCauseFunc
}

func (b responseBody) Read(p []byte) (int, error) {
	b.stall.start(objectstore.StallTimeout)
	defer b.stall.Stop()
	return b.ReadCloser.Read(p)
}

func (b responseBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
