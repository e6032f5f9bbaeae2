package backend

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// A command makes a request up to maxAttempts times, and begins no attempt later than
	// retryTimeout after the first failure. So it tries a store that hangs twice.
	maxAttempts  = 10
	retryTimeout = 15 * time.Second
	// The pause between two attempts grows from minRetryPause to maxRetryPause. Jitter halves it at most.
	minRetryPause, maxRetryPause = 50 * time.Millisecond, 3 * time.Second
)

// retries is a run of failures of one request.
type retries struct {
	failures int
	since    time.Time
	backoff  wait.Backoff
}

// pause counts a failure and waits for the next attempt. It reports false if there is none.
func (r *retries) pause(ctx context.Context) bool {
	if r.failures++; r.failures == 1 {
		r.since, r.backoff = time.Now(), wait.NewBackoff(minRetryPause, maxRetryPause)
	}
	half := r.backoff.Next() / 2
	return r.failures < maxAttempts && time.Since(r.since) < retryTimeout && wait.Sleep(ctx, half+rand.N(half))
}

// attempt makes one request, which is one page of a listing. For a command it repeats the request
// while its failure may pass.
func (s *s3) attempt(ctx context.Context, request func() error) error {
	var r retries
	for {
		err := request()
		if err == nil {
			return nil
		}
		refused := refusesKeys(err)
		if refused {
			s.credentials.Expire() // The next request searches for others.
		}
		// Keys that have worked before may have been renewed.
		mayPass := s.mayPass(err) || (refused && s.config.AccessKeyID == "" && s.region.Load() != nil)
		if !s.config.ForCommand || !mayPass || !r.pause(ctx) {
			return err
		}
	}
}

// refusesKeys reports whether other keys may succeed.
func refusesKeys(err error) bool {
	switch codeOf(err) {
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "InvalidTokenId":
		return true
	}
	return false
}

// mayPass tells a fault of the store or the network from a wrong setting, which should be named at once.
func (s *s3) mayPass(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		status := response.StatusCode
		return (status >= http.StatusInternalServerError && status != http.StatusNotImplemented) ||
			status == http.StatusTooManyRequests || status == http.StatusRequestTimeout || codeOf(err) == "RequestTimeout"
	}
	network, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(localError)), errors.Is(err, errUnconfirmed), errors.Is(err, http.ErrSchemeMismatch),
		errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(tls.RecordHeaderError)):
		return false
	case isNetwork && network.Op == "dial":
		return s.region.Load() != nil // The endpoint has worked before.
	}
	return isNetwork || errors.As(err, new(*url.Error)) || errors.Is(err, errStalled) || errors.Is(err, io.ErrUnexpectedEOF)
}

// resumingBody continues a download that breaks with a request for the rest.
type resumingBody struct {
	body   io.ReadCloser
	reopen func(skip int64) (io.ReadCloser, error)
	pause  func(*retries) bool

	read    int64
	retries retries // since the last progress
	err     error
}

func (b *resumingBody) Read(p []byte) (int, error) {
	for b.err == nil {
		n, err := b.body.Read(p)
		b.read += int64(n)
		if n > 0 {
			b.retries = retries{}
		}
		if err == nil || err == io.EOF {
			return n, err
		}
		b.resume(err)
		if n > 0 {
			return n, nil
		}
	}
	return 0, b.err
}

// resume replaces the broken body, or sets b.err.
func (b *resumingBody) resume(cause error) {
	b.body.Close()
	b.body = http.NoBody
	if !b.pause(&b.retries) {
		b.err = cause
		return
	}
	body, err := b.reopen(b.read)
	b.err = err
	if err == nil {
		b.body = body
	}
}

func (b *resumingBody) Close() error { return b.body.Close() }
