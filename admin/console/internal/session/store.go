package session

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// MaxLifetime ends a session even if it is in use.
	MaxLifetime = 12 * time.Hour
	// MaxPerUser keeps one user from taking all sessions. A further login ends that user's least recently used one.
	MaxPerUser = 5
	// MaxUnconfirmed ends the sessions of a credential that cannot be checked, since it may have been revoked.
	MaxUnconfirmed = 4*time.Minute + 30*time.Second

	// maxConcurrentLogins bounds the work that people without a session can cause.
	maxConcurrentLogins = 4
	maxLoginWait        = 15 * time.Second
	// maxReplaced bounds the tokens that WasReplaced knows. Beyond it, the oldest is forgotten.
	maxReplaced = 1000
)

// The errors of a login, besides BlockedError and those of Config.Open.
var (
	ErrRefused = errors.New("the user name or the password is wrong")
	ErrFull    = errors.New("all sessions are in use")
	ErrBusy    = errors.New("too many logins are in progress")
)

// Account is what the sessions of one credential share.
type Account interface {
	// Run does the account's background work until ctx ends.
	Run(ctx context.Context)
	// CheckCredential returns ErrRefused if the credential is no longer valid. Other errors decide nothing.
	CheckCredential(ctx context.Context) error
	// Close is called once, when nothing uses the account any more.
	Close()
}

// Config is what a Store is made from.
type Config[A Account] struct {
	// Open checks a credential, within a timeout of its own. It returns ErrRefused for a wrong one.
	Open        func(ctx context.Context, user, password string) (A, error)
	MaxSessions int
	// IdleTimeout ends a session for which KeepAlive is not called.
	IdleTimeout time.Duration
	// CheckInterval is the time between two checks of a credential. It must be well below MaxUnconfirmed.
	CheckInterval time.Duration
	Log           zerolog.Logger
}

// Store holds the sessions. It is safe for concurrent use.
type Store[A Account] struct {
	cfg      Config[A]
	logins   chan struct{} // one for each login in progress, up to maxConcurrentLogins
	failures failures
	running  sync.WaitGroup

	mu       sync.Mutex
	sessions map[digest]*session[A] // by token; nil after Close
	replaced []digest               // the tokens of sessions that a newer login has ended, oldest first
}

// digest stands for a secret, so that the time of a comparison says nothing about it.
type digest [sha256.Size]byte

func digestOf(secret string) digest { return sha256.Sum256([]byte(secret)) }

type session[A Account] struct {
	*credential[A]
	began, lastUse time.Time
}

// credential is a name and a password that have sessions.
type credential[A Account] struct {
	user     string
	password digest
	account  A
	sessions int // guarded by Store.mu
	uses     sync.WaitGroup
	end      context.CancelFunc
	afterEnd func(func()) (stop func() bool)
}

// NewStore returns a store without sessions.
func NewStore[A Account](cfg Config[A]) *Store[A] {
	return &Store[A]{
		cfg:      cfg,
		logins:   make(chan struct{}, maxConcurrentLogins),
		failures: failures{log: cfg.Log},
		sessions: make(map[digest]*session[A]),
	}
}

// Close ends all sessions, and waits until their accounts are closed.
func (s *Store[A]) Close() {
	s.mu.Lock()
	for token := range s.sessions {
		s.removeLocked(token, "the console stops")
	}
	s.sessions = nil
	s.mu.Unlock()
	s.running.Wait()
}

// LogIn returns the token of a new session.
func (s *Store[A]) LogIn(ctx context.Context, from netip.Addr, user, password string) (token string, _ error) {
	account, err := s.open(ctx, from, user, password)
	if err != nil {
		return "", err
	}
	token = rand.Text()
	offered := &credential[A]{user: user, password: digestOf(password), account: account}
	used, err := s.add(digestOf(token), offered)
	if used != offered {
		account.Close()
	}
	if err != nil {
		return "", err
	}
	s.cfg.Log.Info().Str("user", user).Stringer("address", from).Msg("a user has logged in to the console")
	return token, nil
}

func (s *Store[A]) open(ctx context.Context, from netip.Addr, user, password string) (none A, _ error) {
	select {
	case s.logins <- struct{}{}:
		defer func() { <-s.logins }()
	case <-time.After(maxLoginWait):
		return none, ErrBusy
	case <-ctx.Done():
		return none, ErrBusy
	}
	forgive, err := s.failures.begin(from, user)
	if err != nil {
		return none, err
	}
	// A wrong password takes longer than a right one, so a browser that hangs up must not escape the count.
	account, err := s.cfg.Open(context.WithoutCancel(ctx), user, password)
	if errors.Is(err, ErrRefused) {
		// The name is left out, because people type their password into that field.
		s.cfg.Log.Warn().Stringer("address", from).Msg("the cluster has refused a login to the console")
	} else {
		forgive()
	}
	return account, err
}

// add creates a session. It returns the session's credential, which is the offered one unless an equal one is in use.
func (s *Store[A]) add(token digest, offered *credential[A]) (*credential[A], error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeExpiredLocked()
	c := offered
	var ofUser []digest
	for other, existing := range s.sessions {
		if existing.user != offered.user {
			continue
		}
		ofUser = append(ofUser, other)
		if existing.password == offered.password {
			c = existing.credential
		}
	}
	isFull := len(s.sessions) >= s.cfg.MaxSessions
	if s.sessions == nil || (isFull && len(ofUser) == 0) {
		return nil, ErrFull
	}
	if c == offered {
		s.startLocked(c)
	}
	c.sessions++
	s.sessions[token] = &session[A]{c, time.Now(), time.Now()}
	if isFull || len(ofUser) >= MaxPerUser {
		idlest := slices.MinFunc(ofUser, func(a, b digest) int { return s.sessions[a].lastUse.Compare(s.sessions[b].lastUse) })
		s.removeLocked(idlest, "a newer session of the user replaces it")
		s.replaced = append(s.replaced[max(0, len(s.replaced)+1-maxReplaced):], idlest)
	}
	return c, nil
}

// WasReplaced reports whether a newer login of the same user has ended a session.
func (s *Store[A]) WasReplaced(token string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.replaced, digestOf(token))
}

func (s *Store[A]) startLocked(c *credential[A]) {
	ctx, cancel := context.WithCancel(context.Background())
	c.end, c.afterEnd = cancel, func(f func()) func() bool { return context.AfterFunc(ctx, f) }
	c.uses.Go(func() { c.account.Run(ctx) })
	s.running.Go(func() {
		s.watch(ctx, c)
		c.uses.Wait()
		c.account.Close()
	})
}

// watch returns when the credential has no session left.
func (s *Store[A]) watch(ctx context.Context, c *credential[A]) {
	unconfirmed := time.AfterFunc(MaxUnconfirmed, func() { s.removeAll(c, "the cluster has not confirmed the credential in time") })
	defer unconfirmed.Stop()
	for wait.Sleep(ctx, s.cfg.CheckInterval) {
		began := time.Now()
		switch err := c.account.CheckCredential(ctx); {
		case err == nil:
			unconfirmed.Reset(MaxUnconfirmed - time.Since(began))
		case errors.Is(err, ErrRefused):
			s.removeAll(c, "the credential was changed or deleted")
		}
		s.mu.Lock()
		s.removeExpiredLocked()
		s.mu.Unlock()
	}
}

// KeepAlive restarts the idle timeout of a session, unless the session has ended.
func (s *Store[A]) KeepAlive(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.sessions[digestOf(token)]; found != nil && !s.hasExpired(found) {
		found.lastUse = time.Now()
	}
}

// Use calls the callback with the account of a session, and reports whether there is such a session.
// The callback's context also ends with the account's last session. Use does not restart the idle timeout.
func (s *Store[A]) Use(ctx context.Context, token string, use func(context.Context, A)) bool {
	c := s.acquire(digestOf(token))
	if c == nil {
		return false
	}
	defer c.uses.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.afterEnd(cancel)()
	use(ctx, c.account)
	return true
}

func (s *Store[A]) acquire(token digest) *credential[A] {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.sessions[token]
	if found == nil || s.hasExpired(found) {
		return nil
	}
	found.uses.Add(1)
	return found.credential
}

// LogOut ends a session, if it exists.
func (s *Store[A]) LogOut(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key := digestOf(token); s.sessions[key] != nil {
		s.removeLocked(key, "the user has logged out")
	}
}

func (s *Store[A]) hasExpired(one *session[A]) bool {
	return time.Since(one.began) >= MaxLifetime || time.Since(one.lastUse) >= s.cfg.IdleTimeout
}

func (s *Store[A]) removeExpiredLocked() {
	for token, one := range s.sessions {
		if s.hasExpired(one) {
			s.removeLocked(token, "the session has expired")
		}
	}
}

func (s *Store[A]) removeAll(c *credential[A], reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for token, one := range s.sessions {
		if one.credential == c {
			s.removeLocked(token, reason)
		}
	}
}

func (s *Store[A]) removeLocked(token digest, reason string) {
	c := s.sessions[token].credential
	delete(s.sessions, token)
	s.cfg.Log.Info().Str("user", c.user).Str("reason", reason).Msg("a session of the console has ended")
	c.sessions--
	if c.sessions == 0 {
		c.end()
	}
}
