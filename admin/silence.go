package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
)

// silences records the brokers from which the client awaits a response. franz-go chooses the broker for many
// requests itself, and its errors do not say which broker it has waited for.
type silences struct {
	mu        sync.Mutex
	byAddress map[string]silence
}

// silence is a series of attempts to which a broker has not responded.
type silence struct{ first, latest time.Time }

// await is called before each attempt to connect to a broker or to read from it.
func (s *silences) await(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAddress == nil {
		s.byAddress = map[string]silence{}
	}
	now := time.Now()
	entry, isSilent := s.byAddress[address]
	entry.latest = now
	if !isSilent {
		entry.first = now
	}
	s.byAddress[address] = entry
}

// end is called when a broker has responded.
func (s *silences) end(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byAddress, address)
}

// explain adds to an operation's error the brokers that were asked since it began, and that have been silent
// for at least the given time.
func (s *silences) explain(err error, began time.Time, atLeast time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addresses []string
	for address, entry := range s.byAddress {
		if !entry.latest.Before(began) && time.Since(entry.first) >= atLeast {
			addresses = append(addresses, address)
		}
	}
	if len(addresses) == 0 {
		return err
	}
	slices.Sort(addresses)
	return fmt.Errorf("%w; there was no response from the broker at %s", err, grammar.Some(addresses))
}

// explainBySilence adds to an error the brokers that have kept an operation waiting since it began.
func (c *Client) explainBySilence(err error, began time.Time) error {
	return c.silences.explain(err, began, min(fencingCheckInterval, c.briefTimeout()/2))
}

// explainTimeout is explainBySilence for an error that becomes a problem of a partial result. It returns
// errors other than a timeout as they are.
func (c *Client) explainTimeout(err error) error {
	// A later call of convert would drop whatever is added around an error of kadm.
	converted := convert(err, "")
	if !errors.Is(converted, context.DeadlineExceeded) {
		return err
	}
	return c.explainBySilence(converted, time.Now().Add(-c.cfg.Timeout))
}
