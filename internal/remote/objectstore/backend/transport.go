package backend

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	// defaultConnections is enough for a command, whose own limits on concurrency are lower.
	defaultConnections = 128
	connectTimeout     = 5 * time.Second
	// maxDocumentBytes limits every response but an object. A full page of the longest keys is smaller.
	maxDocumentBytes = 8 << 20
)

// newTransport uses HTTP/1.1, because stores limit the rate of each connection.
func newTransport(caFile string, maxConnections int) (*http.Transport, error) {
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
