package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/internal/security/certs"
)

const (
	// maxDocumentBytes bounds a key set, a token response and the files that hold tokens.
	maxDocumentBytes = 1 << 20
	// defaultTimeout applies where sasl.login.{connect,read}.timeout.ms is not set. Kafka waits
	// without a limit.
	defaultTimeout = 10 * time.Second
)

// endpoint is a file or an HTTP resource of the identity provider.
type endpoint struct {
	url    *url.URL
	path   string       // of a file
	client *http.Client // nil for a file
}

func (c Config) endpoint(key string) (*endpoint, error) {
	text := c.Keys.Text(key)
	if text == "" {
		return nil, fmt.Errorf("%s is not set; set it to the provider's https: URL or to a file: URL", key)
	}
	if err := c.checkAllowed(key, allowedURLsProperty, text); err != nil {
		return nil, err
	}
	u, err := url.Parse(text)
	switch {
	case err == nil && u.Scheme == "file":
		return &endpoint{url: u, path: cmp.Or(u.Path, u.Opaque)}, nil
	case err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "":
		return nil, fmt.Errorf("%s is not an https:, http: or file: URL", key) // the text may hold a password
	}
	connect := cmp.Or(c.Keys.Duration("sasl.login.connect.timeout.ms", time.Millisecond), defaultTimeout)
	read := cmp.Or(c.Keys.Duration("sasl.login.read.timeout.ms", time.Millisecond), defaultTimeout)
	dialer := &net.Dialer{Timeout: connect}
	transport := &http.Transport{DialContext: dialer.DialContext, ResponseHeaderTimeout: read, DisableKeepAlives: true}
	address, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme == "https" {
		if transport.DialTLSContext, err = c.tlsDialer(dialer); err != nil {
			return nil, fmt.Errorf("TLS options of the JAAS module, for %s: %w", key, err)
		}
	} else if !address.IsLoopback() && u.Hostname() != "localhost" {
		c.Log.Warn().Str("key", key).Msg("the OAuth endpoint does not use TLS, so the network can read and forge its messages")
	}
	return &endpoint{url: u, client: &http.Client{
		Transport:     transport,
		Timeout:       connect + read,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

func (e *endpoint) String() string { return urlsecret.Hide(e.url.String()) }

// get returns the key set in the file or resource.
func (e *endpoint) get(ctx context.Context) ([]byte, error) {
	if e.client == nil {
		return readFile(e.path)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.url.String(), nil)
	if err != nil {
		return nil, err
	}
	// Kubernetes offers its keys only with the media type of RFC 7517.
	status, body, err := e.do(request, "application/json, application/jwk-set+json")
	if err == nil && status != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", status)
	}
	return body, err
}

func (e *endpoint) do(request *http.Request, mediaTypes string) (status int, body []byte, err error) {
	request.Header.Set("Accept", mediaTypes)
	request.Header.Set("Cache-Control", "no-cache")
	response, err := e.client.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = e.String() // net/http hides only the password
	}
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = readDocument(response.Body)
	return response.StatusCode, body, err
}

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readDocument(file)
}

func readDocument(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxDocumentBytes+1))
	if len(data) > maxDocumentBytes {
		return nil, fmt.Errorf("the document is larger than %d bytes", maxDocumentBytes)
	}
	return data, err
}

// tlsDialer secures connections with the ssl.* options of the JAAS module, as Kafka does.
// Without a trust store there, it uses Java's from KAFKA_OPTS, or else the system's CAs.
func (c Config) tlsDialer(dialer *net.Dialer) (func(ctx context.Context, network, address string) (net.Conn, error), error) {
	options := map[string]string{}
	if path := c.Properties["javax.net.ssl.trustStore"]; path != "" && c.Options["ssl.truststore.location"] == "" && c.Options["ssl.truststore.certificates"] == "" {
		options["ssl.truststore.location"] = path
		options["ssl.truststore.password"] = c.Properties["javax.net.ssl.trustStorePassword"]
	}
	maps.Copy(options, c.Options)
	client, err := certs.NewClient(config.FromMap(options))
	if err != nil {
		return nil, err
	}
	for _, f := range client.Findings() {
		if f.Level != finding.Note {
			c.Log.Warn().Str("detail", f.Text).Msg("check the TLS stores")
		}
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if _, err := client.Reload(); err != nil {
			c.Log.Warn().Err(err).Msg("cannot reload the TLS stores for the OAuth endpoint; keeping the current ones")
		}
		ctx, cancel := context.WithTimeout(ctx, dialer.Timeout)
		defer cancel()
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(address) // the dial has checked it
		secured, err := client.Handshake(ctx, conn, host)
		if err != nil {
			conn.Close()
			return nil, err
		}
		return secured, nil
	}, nil
}
