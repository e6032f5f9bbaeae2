package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialsTimeout limits a search for credentials, and is how long its failure is remembered.
const credentialsTimeout = 5 * time.Second

func newCredentials(c Config) *credentials.Credentials {
	if c.AccessKeyID != "" {
		return credentials.NewStaticV4(c.AccessKeyID, c.SecretAccessKey, "")
	}
	// STS may be behind a proxy. The services of the container and the instance, which use HTTP, are not.
	proxy := func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme == "http" {
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}
	client := &http.Client{Timeout: credentialsTimeout, Transport: &http.Transport{Proxy: proxy, DisableKeepAlives: true}}
	return credentials.New(&chain{providers: []credentials.Provider{&credentials.EnvAWS{}, &credentials.IAM{Client: client, Region: c.Region}}})
}

// chain takes the first credentials that it finds. Unlike minio-go's, it reports a failure and does
// not continue anonymously. credentials.Credentials serializes the calls.
type chain struct {
	providers []credentials.Provider
	current   credentials.Provider
	err       error
	retryAt   time.Time
}

func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

func (c *chain) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

func (c *chain) Retrieve() (credentials.Value, error) {
	if time.Now().Before(c.retryAt) {
		return credentials.Value{}, c.err
	}
	ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
	defer cancel()
	cause := errors.New("the keys are empty")
	for _, p := range c.providers {
		value, err := p.RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
		if err != nil {
			cause = err
		} else if value.AccessKeyID != "" && value.SecretAccessKey != "" {
			c.current = p
			return value, nil
		}
	}
	c.current, c.retryAt = nil, time.Now().Add(credentialsTimeout)
	c.err = localError{fmt.Errorf("found no credentials in the environment, a web identity, the container or the instance: %.300q; set %s and %s", cause, keyAccessID, keySecret)}
	return credentials.Value{}, c.err
}
