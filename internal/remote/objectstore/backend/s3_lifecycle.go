package backend

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// recheckInterval is the least time between two requests that ask whether an announcement still holds.
const recheckInterval = 5 * time.Second

// lifecycle keeps the latest expiry that a response has announced in x-amz-expiration. A response
// without that header does not end it, because a rule can select objects by prefix or by size. Only
// one about the same object does.
type lifecycle struct {
	mu        sync.Mutex
	expiry    *objectstore.Expiry
	confirmed time.Time
}

func (l *lifecycle) note(key, rule string, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case strings.HasPrefix(key, probePrefix): // It is removed at once, so it could not be asked about again.
	case !at.IsZero():
		l.expiry, l.confirmed = &objectstore.Expiry{Key: key, Rule: rule, At: at}, time.Now()
	case l.expiry != nil && l.expiry.Key == key:
		l.expiry = nil
	}
}

// due returns the announcement if it is the caller's turn to ask about it.
func (l *lifecycle) due() *objectstore.Expiry {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expiry == nil || time.Since(l.confirmed) < recheckInterval {
		return nil
	}
	l.confirmed = time.Now()
	return l.expiry
}

var _ objectstore.Expirer = (*s3)(nil)

// Expiry implements objectstore.Expirer.
func (s *s3) Expiry() *objectstore.Expiry {
	s.lifecycle.mu.Lock()
	defer s.lifecycle.mu.Unlock()
	return s.lifecycle.expiry
}

// maybeRecheckExpiry finds out whether the rule has been removed. A failure leaves the announcement in place.
func (s *s3) maybeRecheckExpiry(ctx context.Context) {
	expiry := s.lifecycle.due()
	if expiry == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	core, err := s.connect(ctx, s.reads)
	if err != nil {
		return
	}
	info, err := core.StatObject(ctx, s.bucket, s.prefix+expiry.Key, minio.StatObjectOptions{})
	if err == nil || minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		s.lifecycle.note(expiry.Key, info.ExpirationRuleID, info.Expiration)
	}
}
