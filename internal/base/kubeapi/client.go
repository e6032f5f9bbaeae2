// Package kubeapi is a minimal client of the Kubernetes API, for the hooks of the Helm chart.
//
// It sends JSON to paths that the caller names. client-go is not used, because it would double
// the size of the binary and add to the memory of every node.
package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	requestTimeout    = 30 * time.Second
	maxResponseBytes  = 64 << 20
)

// Client sends requests with a bearer token.
type Client struct {
	url       string
	tokenFile string // read for each request, because the kubelet renews it
	http      *http.Client
}

// InCluster returns the client of a pod's service account.
func InCluster() (*Client, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; this command runs only in a pod")
	}
	return New("https://"+net.JoinHostPort(host, port), serviceAccountDir+"/ca.crt", serviceAccountDir+"/token")
}

// New returns a client of the API server at a URL.
func New(url, caFile, tokenFile string) (*Client, error) {
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("read the CA of the Kubernetes API: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", caFile)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	return &Client{url: url, tokenFile: tokenFile, http: &http.Client{Transport: transport, Timeout: requestTimeout}}, nil
}

// Error is a response with a status other than 2xx.
type Error struct {
	Code    int
	Message string
}

func (e *Error) Error() string { return e.Message }

// HasCode reports whether err is a response with the HTTP status.
func HasCode(err error, code int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// MergePatch is a JSON merge patch (RFC 7386).
type MergePatch string

// Get reads the object at a path.
func Get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return Send[T](ctx, c, http.MethodGet, path, nil)
}

// List reads the objects of a collection.
func List[T any](ctx context.Context, c *Client, path string) ([]T, error) {
	list, err := Get[struct{ Items []T }](ctx, c, path)
	return list.Items, err
}

// Send sends a body as JSON, unless it is nil, and decodes the response. A PATCH is a server-side
// apply, unless the body is a MergePatch.
func Send[T any](ctx context.Context, c *Client, method, path string, body any) (response T, err error) {
	data, err := c.send(ctx, method, path, body)
	if err == nil {
		err = json.Unmarshal(data, &response)
	}
	if err != nil {
		return response, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return response, nil
}

// Do is Send for a response that is not needed.
func (c *Client) Do(ctx context.Context, method, path string, body any) error {
	_, err := Send[struct{}](ctx, c, method, path, body)
	return err
}

func (c *Client) send(ctx context.Context, method, path string, body any) (data []byte, err error) {
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	token, err := os.ReadFile(c.tokenFile)
	if err != nil {
		return nil, err
	}
	contentType := "application/json"
	if patch, ok := body.(MergePatch); ok {
		contentType, data = "application/merge-patch+json", []byte(patch)
	} else if method == http.MethodPatch {
		contentType, path = "application/apply-patch+yaml", path+"?fieldManager=klamm&force=true"
	}
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", contentType)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if data, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)); err != nil || resp.StatusCode/100 == 2 {
		return data, err
	}
	var status struct{ Message string }
	_ = json.Unmarshal(data, &status) // a proxy's response has no Status object
	return nil, &Error{Code: resp.StatusCode, Message: cmp.Or(status.Message, resp.Status)}
}
