package decode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/internal/security/certs"
)

// URLKey is the client property that names the registry.
const URLKey = config.RegistryPrefix + "url"

const (
	registryTimeout = 10 * time.Second
	// maxSchemas bounds the cache, because any data that begins with a zero byte names a schema.
	maxSchemas = 1000
	// maxReferences bounds the schemas that one refers to, directly or not.
	maxReferences = 500
	// retryUnusable is how long a schema counts as unusable. It or its references may be imported later.
	retryUnusable = 30 * time.Second
)

// registry compiles schemas on demand.
type registry struct {
	client *sr.Client
	now    func() time.Time

	mu       sync.Mutex
	decoders map[schemaID]cachedDecoder
}

type cachedDecoder struct {
	decode  decodeFunc
	expires time.Time // zero for a usable schema, which never changes
}

func newRegistry(properties map[string]string) (*registry, error) {
	urls := strings.Fields(strings.ReplaceAll(properties[URLKey], ",", " "))
	if len(urls) == 0 {
		return nil, nil
	}
	for _, text := range urls {
		if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, errors.New("the schema registry's URL must be http://HOST:PORT or https://HOST:PORT")
		}
	}
	stores, err := certs.NewClient(func(key string) (string, bool) {
		value, ok := properties[config.RegistryPrefix+key]
		return value, ok
	})
	if err != nil {
		return nil, fmt.Errorf("%sssl: %w", config.RegistryPrefix, err)
	}
	transport := &http.Transport{IdleConnTimeout: time.Minute, DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(address) // it has just been dialed
		secured, err := stores.Handshake(ctx, conn, host)
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return secured, nil
	}}
	opts := []sr.ClientOpt{sr.URLs(urls...), sr.UserAgent("klamm"), sr.HTTPClient(&http.Client{Transport: transport, Timeout: registryTimeout})}
	if user, password, ok := strings.Cut(properties["basic.auth.user.info"], ":"); ok {
		opts = append(opts, sr.BasicAuth(user, password))
	} else if user != "" {
		return nil, errors.New("basic.auth.user.info must be USER:PASSWORD")
	}
	if token := properties["bearer.auth.token"]; token != "" {
		opts = append(opts, sr.BearerToken(token))
	}
	client, err := sr.NewClient(opts...)
	return &registry{client: client, now: time.Now, decoders: make(map[schemaID]cachedDecoder)}, err
}

// unusableError is a schema that the registry lacks, or that cannot be compiled.
type unusableError struct{ error }

// decoder returns the function for a schema. That of an unusable schema always fails.
func (r *registry) decoder(ctx context.Context, id schemaID) (decodeFunc, error) {
	r.mu.Lock()
	cached, ok := r.decoders[id]
	r.mu.Unlock()
	if ok && (cached.expires.IsZero() || r.now().Before(cached.expires)) {
		return cached.decode, nil
	}
	var expires time.Time
	decode, err := r.compile(ctx, id)
	if unusable, ok := errors.AsType[unusableError](err); ok {
		decode = func(frame) (json.RawMessage, error) { return nil, unusable.error }
		expires = r.now().Add(retryUnusable)
	} else if err != nil {
		return nil, fmt.Errorf("read schema %s from the registry: %w", id, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.decoders) >= maxSchemas {
		clear(r.decoders)
	}
	r.decoders[id] = cachedDecoder{decode, expires}
	return decode, nil
}

func (r *registry) compile(ctx context.Context, id schemaID) (decode decodeFunc, err error) {
	var found sr.SubjectSchema
	if id.guid != "" {
		found, err = r.client.SchemaByGUID(ctx, id.guid)
	} else {
		found.Schema, err = r.client.SchemaByID(ctx, id.id)
	}
	if err != nil {
		return nil, classify(err)
	}
	if found.Schema.Schema == "" {
		return nil, errors.New("the response has no schema; check the URL")
	}
	if found.Type == sr.TypeJSON {
		return decodeJSON, nil
	}
	references, err := r.references(ctx, found.Schema, make(map[sr.SchemaReference]bool))
	if err != nil {
		return nil, err
	}
	if found.Type == sr.TypeProtobuf {
		decode, err = compileProtobuf(ctx, found.Schema.Schema, references)
	} else {
		decode, err = compileAvro(found.Schema.Schema, references)
	}
	if err != nil && ctx.Err() == nil {
		err = unusableError{err}
	}
	return decode, err
}

// classify tells a missing schema from a wrong URL. Only a registry's 404 has a code such as 40403.
func classify(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok { // the library's message has the whole URL
		return fmt.Errorf("%s %s: %w", failed.Op, urlsecret.Hide(failed.URL), failed.Err)
	}
	response, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
		return err
	case response.StatusCode == http.StatusNotFound && response.ErrorCode/100 == http.StatusNotFound:
		return unusableError{errors.New("the registry does not have it")}
	case response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%s responded with status %d; check basic.auth.user.info or bearer.auth.token", urlsecret.Hide(response.URL), response.StatusCode)
	}
	return fmt.Errorf("%s responded with status %d; check that this is the URL of a Confluent-compatible API", urlsecret.Hide(response.URL), response.StatusCode)
}

// reference is a schema under the name by which another imports it.
type reference struct{ name, text string }

// references returns all that a schema depends on, each after its own dependencies.
func (r *registry) references(ctx context.Context, s sr.Schema, seen map[sr.SchemaReference]bool) (all []reference, _ error) {
	for _, ref := range s.References {
		if seen[ref] {
			continue
		}
		if seen[ref] = true; len(seen) > maxReferences {
			return nil, unusableError{fmt.Errorf("it refers to more than %d schemas", maxReferences)}
		}
		// A schema stays in use after its version was deleted.
		found, err := r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		if err != nil {
			return nil, classify(err)
		}
		inner, err := r.references(ctx, found.Schema, seen)
		if err != nil {
			return nil, err
		}
		all = append(append(all, inner...), reference{ref.Name, found.Schema.Schema})
	}
	return all, nil
}
