package decode

import (
	"cmp"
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
	maxSchemas    = 1000
	maxCacheBytes = 32 << 20
	// maxSchemaBytes limits a response, and the text of a schema with its references.
	maxSchemaBytes = 2 << 20
	// referenceBytes is counted for each reference, so that empty ones are not free.
	referenceBytes = 40
	// maxReferences bounds the schemas that one refers to, directly or not.
	maxReferences = 500
	// retryUnusable is how long a schema counts as unusable. It or its references may be imported later.
	retryUnusable = 30 * time.Second
)

// registry compiles schemas on demand.
type registry struct {
	client *sr.Client
	http   *http.Client // of client
	now    func() time.Time

	// compiling has a token while a schema is compiled, which takes much memory.
	compiling chan struct{}

	mu      sync.Mutex
	schemas map[schemaID]*schema
	bytes   int // of schemas
}

func newRegistry(properties map[string]string) (*registry, error) {
	urls := strings.Fields(strings.ReplaceAll(properties[URLKey], ",", " "))
	if len(urls) == 0 {
		return nil, nil
	}
	for _, text := range urls {
		if u, err := url.Parse(text); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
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
	transport := &http.Transport{IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: maxSchemaBytes, DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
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
	httpClient := &http.Client{Transport: limitedTransport{transport}, Timeout: registryTimeout}
	opts := []sr.ClientOpt{sr.URLs(urls...), sr.UserAgent("klamm"), sr.HTTPClient(httpClient)}
	if user, password, ok := strings.Cut(properties["basic.auth.user.info"], ":"); ok {
		opts = append(opts, sr.BasicAuth(user, password))
	} else if user != "" {
		return nil, errors.New("basic.auth.user.info must be USER:PASSWORD")
	}
	if token := properties["bearer.auth.token"]; token != "" {
		opts = append(opts, sr.BearerToken(token))
	}
	client, err := sr.NewClient(opts...)
	return &registry{client: client, http: httpClient, now: time.Now, compiling: make(chan struct{}, 1), schemas: make(map[schemaID]*schema)}, err
}

// limitedTransport fails a response that exceeds maxSchemaBytes, which the client would read whole.
type limitedTransport struct{ http.RoundTripper }

func (t limitedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxSchemaBytes)
	}
	return resp, err
}

// unusableError is a schema that the registry lacks, or that cannot be compiled.
type unusableError struct{ error }

var errMissing = unusableError{errors.New("the registry does not have it")}

// latestVersion stands for the latest version of a subject.
const latestVersion = -1

// idOf returns the ID of a version of a subject.
func (r *registry) idOf(ctx context.Context, subject string, version int) (int, error) {
	found, err := r.client.SchemaByVersion(ctx, subject, version)
	if err == nil && found.Schema.Schema == "" {
		err = errNoSchema
	}
	return found.ID, classify(err)
}

var errNoSchema = errors.New("the response has no schema; check the URL")

// schema returns a compiled schema. The functions of an unusable one always fail.
func (r *registry) schema(ctx context.Context, id schemaID) (*schema, error) {
	r.mu.Lock()
	s := r.schemas[id]
	r.mu.Unlock()
	if s != nil && (s.expires.IsZero() || r.now().Before(s.expires)) {
		return s, nil
	}
	s, err := r.load(ctx, id)
	if _, ok := errors.AsType[unusableError](err); ok {
		reason := errors.New(clip(err))
		s = &schema{
			decode:  func(frame) (json.RawMessage, error) { return nil, reason },
			encoder: func(string) (encodeFunc, error) { return nil, reason },
			expires: r.now().Add(retryUnusable),
		}
	} else if err != nil {
		return nil, fmt.Errorf("read schema %s from the registry: %w", id, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.schemas) >= maxSchemas || r.bytes+s.bytes > maxCacheBytes {
		clear(r.schemas)
		r.bytes = 0
	}
	r.schemas[id] = s
	r.bytes += s.bytes
	return s, nil
}

// byID goes by a subject if the registry refuses the ID. Apicurio Registry stores Avro schemas that
// Java cannot parse, and parses them only for this request.
func (r *registry) byID(ctx context.Context, id int) (sr.Schema, error) {
	s, err := r.client.SchemaByID(ctx, id)
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	if !ok || !json.Valid(refusal.Raw) || (refusal.StatusCode != http.StatusBadRequest && refusal.StatusCode != http.StatusUnprocessableEntity) {
		return s, err
	}
	versions, err := r.client.SchemaVersionsByID(ctx, id)
	if _, refused := errors.AsType[*sr.ResponseError](err); refused || (err == nil && len(versions) == 0) {
		return s, unusableError{fmt.Errorf("the registry refuses to return it: %s", refusal.Message)}
	} else if err != nil {
		return s, err
	}
	found, err := r.client.SchemaByVersion(ctx, versions[0].Subject, versions[0].Version)
	return found.Schema, err
}

func (r *registry) load(ctx context.Context, id schemaID) (s *schema, err error) {
	var found sr.SubjectSchema
	if id.guid != "" {
		found, err = r.client.SchemaByGUID(ctx, id.guid)
	} else {
		found.Schema, err = r.byID(ctx, id.id)
	}
	if err != nil {
		return nil, classify(err)
	}
	if found.Schema.Schema == "" {
		return nil, errNoSchema
	}
	imports := imports{seen: make(map[sr.SchemaReference]bool)}
	if found.Type != sr.TypeJSON {
		if err := imports.add(ctx, r.client, found.Schema); err != nil {
			return nil, err
		}
	}
	select {
	case r.compiling <- struct{}{}:
		defer func() { <-r.compiling }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch found.Type {
	case sr.TypeJSON:
		s = compileJSON(found.Schema.Schema)
	case sr.TypeProtobuf:
		s, err = compileProtobuf(ctx, found.Schema.Schema, imports.all)
	default:
		s, err = compileAvro(found.Schema.Schema, imports.all)
	}
	if err != nil {
		return nil, cmp.Or[error](ctx.Err(), unusableError{err})
	}
	s.bytes += imports.bytes
	return s, nil
}

// classify tells a missing schema from a wrong URL. Only a registry's 404 has a code such as 40403.
func classify(err error) error {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return unusableError{fmt.Errorf("the registry's response has more than %d MiB", maxSchemaBytes>>20)}
	}
	if failed, ok := errors.AsType[*url.Error](err); ok { // the library's message has the whole URL
		return fmt.Errorf("%s %s: %w", failed.Op, urlsecret.Hide(failed.URL), failed.Err)
	}
	response, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
		return err
	case response.StatusCode == http.StatusNotFound && response.ErrorCode/100 == http.StatusNotFound:
		return errMissing
	case response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%s responded with status %d; check basic.auth.user.info or bearer.auth.token", urlsecret.Hide(response.URL), response.StatusCode)
	}
	return fmt.Errorf("%s responded with status %d; check that this is the URL of a Confluent-compatible API", urlsecret.Hide(response.URL), response.StatusCode)
}

// reference is a schema under the name by which another imports it.
type reference struct{ name, text string }

// imports are all schemas that one depends on, each after its own dependencies.
type imports struct {
	all   []reference
	seen  map[sr.SchemaReference]bool
	bytes int // of their texts and lists of references, and those of the schema itself
}

func (i *imports) add(ctx context.Context, client *sr.Client, s sr.Schema) error {
	i.bytes += len(s.Schema)
	for _, ref := range s.References {
		i.bytes += len(ref.Name) + len(ref.Subject) + referenceBytes
	}
	if i.bytes > maxSchemaBytes {
		return unusableError{fmt.Errorf("with its references, the schema has more than %d MiB", maxSchemaBytes>>20)}
	}
	for _, ref := range s.References {
		if i.seen[ref] {
			continue
		}
		if i.seen[ref] = true; len(i.seen) > maxReferences {
			return unusableError{fmt.Errorf("it refers to more than %d schemas", maxReferences)}
		}
		// A schema stays in use after its version was deleted.
		found, err := client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		if err != nil {
			return classify(err)
		}
		if err := i.add(ctx, client, found.Schema); err != nil {
			return err
		}
		i.all = append(i.all, reference{ref.Name, found.Schema.Schema})
	}
	return nil
}
