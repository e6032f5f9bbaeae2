// Package oauthtest is an OAuth provider for tests: a key endpoint and a token endpoint on the
// loopback interface.
package oauthtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// The claims of every token, and the secret of every client.
const (
	Issuer   = "https://issuer.test"
	Audience = "kafka"
	Secret   = "client-S3cret"
)

// Provider serves /keys and /token. A token's subject is the client id.
type Provider struct {
	*httptest.Server
	// KeyRequests and TokenRequests count the requests.
	KeyRequests, TokenRequests atomic.Int64
	// Down makes both endpoints answer 503.
	Down atomic.Bool

	t        testing.TB
	lifetime time.Duration

	mu   sync.Mutex
	keys []jose.JSONWebKey // the last one signs
}

// New returns a provider whose tokens last for the lifetime. The caller starts its Server.
func New(t testing.TB, lifetime time.Duration) *Provider {
	p := &Provider{t: t, lifetime: lifetime}
	p.Rotate()
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	t.Cleanup(p.Close)
	return p
}

// Rotate publishes a new key and signs with it from now on.
func (p *Provider) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.check(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = append(p.keys, jose.JSONWebKey{Key: key, KeyID: rand.Text(), Use: "sig", Algorithm: string(jose.ES256)})
}

// Withdraw removes all keys but the newest.
func (p *Provider) Withdraw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = p.keys[len(p.keys)-1:]
}

// KeySet returns the published keys.
func (p *Provider) KeySet() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	var set jose.JSONWebKeySet
	for _, key := range p.keys {
		set.Keys = append(set.Keys, key.Public())
	}
	data, err := json.Marshal(set)
	p.check(err)
	return data
}

// Token signs a valid token, changed by the overrides. A nil value removes a claim.
func (p *Provider) Token(subject string, overrides map[string]any) string {
	now := time.Now()
	claims := map[string]any{"iss": Issuer, "aud": Audience, "sub": subject, "iat": now.Unix(), "exp": now.Add(p.lifetime).Unix()}
	maps.Copy(claims, overrides)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(claims)
	p.check(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.keys[len(p.keys)-1]}, nil)
	p.check(err)
	signed, err := signer.Sign(payload)
	p.check(err)
	token, err := signed.CompactSerialize()
	p.check(err)
	return token
}

// keySetType is the only media type in which Kubernetes offers its keys.
const keySetType = "application/jwk-set+json"

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	counter := &p.TokenRequests
	if r.URL.Path == "/keys" {
		counter = &p.KeyRequests
	}
	counter.Add(1)
	w.Header().Set("Content-Type", "application/json")
	var response any
	switch id, secret, _ := r.BasicAuth(); {
	case p.Down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/keys" && r.Header.Get("Accept") == "application/json":
		w.WriteHeader(http.StatusNotAcceptable)
	case r.URL.Path == "/keys":
		w.Header().Set("Content-Type", keySetType)
		response = json.RawMessage(p.KeySet())
	case secret != Secret || r.PostFormValue("grant_type") != "client_credentials":
		w.WriteHeader(http.StatusUnauthorized)
		response = map[string]any{"error": "invalid_client", "error_description": "wrong secret " + secret}
	default:
		response = map[string]any{"access_token": p.Token(id, nil), "token_type": "Bearer", "expires_in": p.lifetime.Seconds()}
	}
	_ = json.NewEncoder(w).Encode(response) // the client may have left
}

func (p *Provider) check(err error) {
	if err != nil {
		p.t.Error(err)
	}
}
