package oauth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/wait"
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
	keys     []webKey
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

func (s *keySet) run(ctx context.Context, report func(error)) {
	backoff := wait.NewBackoff(s.backoff, s.maxBackoff)
	for {
		delay := s.refresh
		err := s.fetch(ctx)
		report(err)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			s.log.Warn().Err(err).Int("keys", len(usableIDs(s.state.Load().keys))).Msg("cannot load the OAuth signing keys; keeping the current ones")
			delay = backoff.Next()
		default:
			backoff.Reset()
		}
		pause := min(delay, refetchInterval)
		if wait.Sleep(ctx, pause) {
			wait.ReceiveWithin(ctx, s.wake, delay-pause)
		}
		if ctx.Err() != nil {
			return
		}
	}
}

func (s *keySet) fetch(ctx context.Context) error {
	old := s.state.Load()
	next := &keyState{keys: old.keys, replaced: make(chan struct{})}
	var keys []webKey
	data, err := s.source.get(ctx)
	if err == nil {
		keys, err = parseKeys(data)
	}
	next.err = err
	if err == nil {
		next.keys = keys
		if old.keys == nil || old.err != nil || !slices.Equal(describe(keys), describe(old.keys)) {
			s.logKeys(keys)
		}
	}
	s.state.Store(next)
	close(old.replaced)
	return err
}

// describe returns what logKeys says about a set, in an order that does not depend on the provider.
func describe(keys []webKey) []string {
	var lines []string
	for _, key := range keys {
		lines = append(lines, fmt.Sprint(key.id, key.skipped))
	}
	slices.Sort(lines)
	return lines
}

func usableIDs(keys []webKey) []string {
	ids := []string{}
	for _, key := range keys {
		if key.skipped == nil {
			ids = append(ids, key.id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (s *keySet) logKeys(keys []webKey) {
	for _, key := range keys {
		if errors.Is(key.skipped, errEncryptionKey) {
			s.log.Info().Str("key_id", key.id).Msg("skipped an OAuth key that is for encryption")
		} else if key.skipped != nil {
			s.log.Warn().Str("key_id", key.id).Err(key.skipped).Msg("skipped an OAuth signing key; tokens that it signs are refused")
		}
	}
	s.log.Info().Strs("key_ids", usableIDs(keys)).Msg("loaded the OAuth signing keys")
}

// findings fetches the set, and reports the keys that are skipped.
func (s *keySet) findings(ctx context.Context) (all []finding.Finding) {
	ctx, cancel := context.WithTimeout(ctx, maxKeyWait)
	defer cancel()
	if err := s.fetch(ctx); err != nil {
		return append(all, finding.New(finding.Note, "%s: cannot check the OAuth signing keys: %v", s.source, err))
	}
	for _, key := range s.state.Load().keys {
		if key.skipped != nil && !errors.Is(key.skipped, errEncryptionKey) {
			all = append(all, finding.New(finding.Warning, "%s: tokens that are signed with the key %.64q are refused: %v", s.source, key.id, key.skipped))
		}
	}
	return all
}

// verify checks the signature and returns the payload. For a key that is not in the set it
// waits for up to two fetches, since the first may have begun before the key was published.
func (s *keySet) verify(ctx context.Context, token *jose.JSONWebSignature) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, maxKeyWait)
	defer cancel()
	header := token.Signatures[0].Protected
	for fetches := 0; ; fetches++ {
		state, known := s.state.Load(), false
		var skipped error
		for _, key := range state.keys {
			switch {
			case header.KeyID != "" && key.id != header.KeyID:
			case key.skipped != nil && header.KeyID != "":
				skipped = key.skipped
			case key.skipped == nil:
				known = header.KeyID != ""
				if payload, err := token.Verify(key.public); err == nil {
					return payload, nil
				}
			}
		}
		switch {
		case known:
			return nil, fmt.Errorf("the token's signature does not match the key %.64q", header.KeyID)
		case fetches < 2 && ctx.Err() == nil:
			wait.Signal(s.wake)
			wait.ReceiveWithin(ctx, state.replaced, maxKeyWait)
		case skipped != nil:
			return nil, fmt.Errorf("the token's key %.64q in %s cannot be used: %w", header.KeyID, s.source, skipped)
		case state.err != nil:
			return nil, fmt.Errorf("the token's key %.64q is unknown, and loading %s failed: %w", header.KeyID, s.source, state.err)
		default:
			return nil, fmt.Errorf("the token's key %.64q is not in %s", header.KeyID, s.source)
		}
	}
}
