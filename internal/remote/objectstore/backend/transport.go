package backend

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

const (
	// maxConnections applies to reads and to writes separately. Waiting for a connection is not progress.
	maxConnections = 128
	connectTimeout = 5 * time.Second
	// maxDocumentBytes limits every response but an object. A full page of the longest keys is smaller.
	maxDocumentBytes = 8 << 20
)

var errStalled = fmt.Errorf("the request made no progress for %v", objectstore.StallTimeout)

// newTransport uses HTTP/1.1, because stores limit the rate of each connection.
func newTransport(caFile string) (*http.Transport, error) {
	var roots *x509.CertPool
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		if err != nil {
			return nil, err
		}
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", caFile)
		}
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dial,
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout: connectTimeout,
		MaxConnsPerHost:     maxConnections,
		MaxIdleConnsPerHost: maxConnections,
		IdleConnTimeout:     15 * time.Second,
		DisableCompression:  true,
	}, nil
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return bulkConn{conn}, nil
}

// bulkConn uploads with an eighth of net/http's system calls, unless TLS is in between.
type bulkConn struct{ net.Conn }

func (c bulkConn) ReadFrom(r io.Reader) (int64, error) {
	size := int64(256 << 10)
	if limited, ok := r.(*io.LimitedReader); ok {
		size = min(size, max(limited.N, 1))
	}
	return io.CopyBuffer(writerFunc(c.Write), r, make([]byte, size))
}

type roundTripperFunc func(*http.Request) (*http.Response, error)

func (f roundTripperFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// watched cancels requests when ctx ends or the store stalls. The time that the caller takes to
// supply or consume bytes, for example under a rate limit, does not count.
func watched(ctx context.Context, pool http.RoundTripper) roundTripperFunc {
	return func(request *http.Request) (*http.Response, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		stall := time.AfterFunc(objectstore.StallTimeout, func() { cancel(errStalled) })
		defer stall.Stop()
		request = request.WithContext(ctx)
		if request.Body != nil {
			request.Body = requestBody{request.Body, stall}
		}
		response, err := pool.RoundTrip(request)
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

type requestBody struct {
	io.ReadCloser
	stall *time.Timer
}

func (b requestBody) Read(p []byte) (int, error) {
	if b.stall.Stop() {
		defer b.stall.Reset(objectstore.StallTimeout)
	}
	return b.ReadCloser.Read(p)
}

type responseBody struct {
	io.ReadCloser
	stall  *time.Timer
	cancel context.CancelCauseFunc
}

func (b responseBody) Read(p []byte) (int, error) {
	b.stall.Reset(objectstore.StallTimeout)
	defer b.stall.Stop()
	return b.ReadCloser.Read(p)
}

func (b responseBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
