package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/rs/zerolog"
)

const (
	// refetchInterval is the shortest time between fetches that clients can cause.
	refetchInterval = time.Second
	// maxKeyWait bounds how long a login waits for a key that is not in the set.
	maxKeyWait = 5 * time.Second
	// fileInterval is how often a key file is read again.
	fileInterval = 5 * time.Second
)

// keySet is the provider's JSON Web Key Set.
type keySet struct {
	source                       *endpoint
	refresh, backoff, maxBackoff time.Duration
	log                          zerolog.Logger

	state atomic.Pointer[keyState]
	wake  chan struct{}
}

// keyState is the outcome of a fetch. A failed one keeps the earlier keys.
type keyState struct {
	keys     []jose.JSONWebKey
	err      error
	replaced chan struct{} // closed when the next fetch has ended
}

func newKeySet(c Config) (*keySet, error) {
	const prefix = "sasl.oauthbearer.jwks.endpoint."
	source, err := c.endpoint(jwksURLKey)
	if err != nil {
		return nil, err
	}
	s := &keySet{
		source:  source,
		refresh: max(c.Keys.Duration(prefix+"refresh.ms", time.Millisecond), time.Millisecond),
		backoff: max(c.Keys.Duration(prefix+"retry.backoff.ms", time.Millisecond), time.Millisecond),
		log:     c.Log.With().Stringer("url", source).Logger(),
		wake:    make(chan struct{}, 1),
	}
	s.maxBackoff = max(c.Keys.Duration(prefix+"retry.backoff.max.ms", time.Millisecond), s.backoff)
	s.state.Store(&keyState{replaced: make(chan struct{})})
	if source.client == nil {
		s.refresh = min(s.refresh, fileInterval)
		if err := s.fetch(context.Background()); err != nil {
			return nil, fmt.Errorf("%s: read %s: %w", jwksURLKey, source, err)
		}
	}
	return s, nil
}

func (s *keySet) run(ctx context.Context) {
	backoff := s.backoff
	for {
		delay := s.refresh
		switch err := s.fetch(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil:
			s.log.Warn().Err(err).Int("keys", len(s.state.Load().keys)).Msg("cannot load the OAuth signing keys; keeping the current ones")
			delay, backoff = backoff, min(2*backoff, s.maxBackoff)
		default:
			backoff = s.backoff
		}
		pause := min(delay, refetchInterval)
		if !sleep(ctx, pause, nil) || !sleep(ctx, delay-pause, s.wake) {
			return
		}
	}
}

// sleep waits for the duration or for wake, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
		return false
	}
	return true
}

func (s *keySet) fetch(ctx context.Context) error {
	old := s.state.Load()
	next := &keyState{keys: old.keys, replaced: make(chan struct{})}
	var keys []jose.JSONWebKey
	data, err := s.source.get(ctx)
	if err == nil {
		keys, err = parseKeys(data)
	}
	if next.err = err; err == nil {
		next.keys = keys
		if ids := keyIDs(keys); old.keys == nil || old.err != nil || !slices.Equal(ids, keyIDs(old.keys)) {
			s.log.Info().Strs("key_ids", ids).Msg("loaded the OAuth signing keys")
		}
	}
	s.state.Store(next)
	close(old.replaced)
	return err
}

func keyIDs(keys []jose.JSONWebKey) []string {
	ids := make([]string, len(keys))
	for i, key := range keys {
		ids[i] = key.KeyID
	}
	slices.Sort(ids)
	return ids
}

// parseKeys returns the public signing keys, and skips the others, as RFC 7517 asks. An empty
// set is valid: it revokes every key.
func parseKeys(data []byte) ([]jose.JSONWebKey, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(data, &document) != nil || document.Keys == nil {
		return nil, errors.New(`the document is not a JSON Web Key Set: it needs an array "keys"`)
	}
	keys := []jose.JSONWebKey{}
	for _, raw := range document.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || key.Use != "" && key.Use != "sig" {
			continue
		}
		if key = key.Public(); key.Valid() {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// verify checks the signature and returns the payload. For a key that is not in the set it
// waits for up to two fetches, since the first may have begun before the key was published.
func (s *keySet) verify(ctx context.Context, token *jose.JSONWebSignature) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, maxKeyWait)
	defer cancel()
	header := token.Signatures[0].Protected
	for fetches := 0; ; fetches++ {
		state, known := s.state.Load(), false
		for _, key := range state.keys {
			if header.KeyID != "" && key.KeyID != header.KeyID {
				continue
			}
			known = header.KeyID != ""
			if key.Algorithm != "" && key.Algorithm != header.Algorithm {
				continue
			}
			if payload, err := token.Verify(key.Key); err == nil {
				return payload, nil
			}
		}
		switch {
		case known:
			return nil, fmt.Errorf("the token's signature does not match the key %.64q", header.KeyID)
		case fetches < 2 && ctx.Err() == nil:
			select {
			case s.wake <- struct{}{}:
			default:
			}
			sleep(ctx, maxKeyWait, state.replaced)
		case state.err != nil:
			return nil, fmt.Errorf("the token's key %.64q is unknown, and loading %s failed: %w", header.KeyID, s.source, state.err)
		default:
			return nil, fmt.Errorf("the token's key %.64q is not in %s", header.KeyID, s.source)
		}
	}
}
