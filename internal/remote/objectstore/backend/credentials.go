package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/klamm/klamm/config"
)

const (
	// credentialsTimeout limits a search for credentials, and is the least time between two searches.
	credentialsTimeout = 5 * time.Second
	// refreshPause follows a failed refresh of keys that are still valid. Requests wait during a search.
	refreshPause = time.Minute
)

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
	return credentials.New(newChain(c, client))
}

// newChain orders the sources of keys as AWS's clients do.
func newChain(c Config, client *http.Client) *chain {
	found := &chain{client: client, places: "the environment", providers: []credentials.Provider{&credentials.EnvAWS{}}}
	add := func(place string, p credentials.Provider) {
		found.places, found.providers = found.places+" or "+place, append(found.providers, p)
	}
	role := &credentials.IAM{Region: cmp.Or(c.Region, environmentRegion())}
	profile, containerURI := os.Getenv("AWS_PROFILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	switch {
	case c.ForCommand && profile != "": // The operator has chosen an identity, so no other may stand in.
		add(fmt.Sprintf("the profile %q, which needs keys, SSO or a credential_process", profile), &credentials.FileAWSCredentials{})
		return found
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		add("the web identity", role)
		return found
	case c.ForCommand:
		add("the default profile", &credentials.FileAWSCredentials{})
	}
	switch {
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "":
		add("the container", role)
	case containerURI != "":
		if strings.HasPrefix(containerURI, "https://") {
			role.Endpoint = containerURI // minio-go would accept only loopback.
		}
		add("the container", role)
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		found.places += ", and AWS_EC2_METADATA_DISABLED is set"
	default:
		role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
		add("the instance", role)
	}
	return found
}

// chain takes the first credentials that it finds. Unlike minio-go's, it reports a failure and does
// not continue anonymously, and it keeps valid keys if it finds no new ones. credentials.Credentials
// serializes the calls.
type chain struct {
	providers []credentials.Provider
	places    string // describes the providers
	client    *http.Client

	keys      credentials.Value
	err       error     // of the last search
	searched  time.Time // when that has ended
	refreshAt time.Time // zero if the keys do not expire
}

func (c *chain) valid() bool {
	return c.keys.AccessKeyID != "" && (c.keys.Expiration.IsZero() || time.Now().Before(c.keys.Expiration))
}

func (c *chain) IsExpired() bool {
	return !c.valid() || (!c.refreshAt.IsZero() && !time.Now().Before(c.refreshAt))
}

func (c *chain) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

func (c *chain) Retrieve() (credentials.Value, error) {
	if time.Since(c.searched) >= credentialsTimeout {
		keys, err := c.search()
		c.err, c.searched = err, time.Now()
		switch {
		case err != nil:
			c.refreshAt = c.searched.Add(refreshPause)
		case keys.Expiration.IsZero():
			c.keys, c.refreshAt = keys, time.Time{}
		default:
			c.keys, c.refreshAt = keys, c.searched.Add(keys.Expiration.Sub(c.searched)/5*4)
		}
	}
	if c.err != nil && !c.valid() {
		return credentials.Value{}, c.err
	}
	return c.keys, nil
}

func (c *chain) search() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
	defer cancel()
	cause := errors.New("the keys are empty")
	for _, p := range c.providers {
		value, err := p.RetrieveWithCredContext(&credentials.CredContext{Context: ctx, Client: c.client})
		_, isProfile := p.(*credentials.FileAWSCredentials)
		switch {
		case err != nil && isProfile && strings.Contains(err.Error(), "delimiter"):
			cause = errors.New("a line of the profiles is malformed") // The parser quotes the line, which may have a secret.
		case err != nil:
			cause = err
		case value.AccessKeyID != "" && value.SecretAccessKey != "":
			return value, nil
		}
	}
	return credentials.Value{}, localError{fmt.Errorf("found no credentials in %s: %.300q; set %s and %s", c.places, cause, config.S3AccessKeyIDKey, config.S3SecretKey)}
}
