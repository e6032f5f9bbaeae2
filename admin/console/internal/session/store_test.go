package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// cluster has one password for all users, and counts the open accounts.
type cluster struct {
	mu       sync.Mutex
	password string
	isFrozen bool
	open     atomic.Int32
}

func (c *cluster) set(password string, isFrozen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.password, c.isFrozen = password, isFrozen
}

type fakeAccount struct {
	cluster  *cluster
	password string
}

func (*fakeAccount) Run(ctx context.Context) { <-ctx.Done() }
func (a *fakeAccount) Close()                { a.cluster.open.Add(-1) }

func (a *fakeAccount) CheckCredential(ctx context.Context) error {
	a.cluster.mu.Lock()
	password, isFrozen := a.cluster.password, a.cluster.isFrozen
	a.cluster.mu.Unlock()
	if isFrozen {
		<-ctx.Done()
		return ctx.Err()
	}
	if password != a.password {
		return ErrRefused
	}
	return nil
}

type fixture struct {
	*Store[*fakeAccount]
	*cluster
	t *testing.T
}

const testSessions = MaxPerUser + 1

var office = netip.MustParseAddr("192.0.2.1")

func withStore(t *testing.T, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{password: "right"}
		open := func(ctx context.Context, _, password string) (*fakeAccount, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			time.Sleep(time.Millisecond)
			a := &fakeAccount{c, password}
			if err := cmp.Or(ctx.Err(), a.CheckCredential(ctx)); err != nil {
				return nil, err
			}
			c.open.Add(1)
			return a, nil
		}
		s := NewStore(Config[*fakeAccount]{Open: open, MaxSessions: testSessions, IdleTimeout: time.Hour, CheckInterval: time.Minute})
		test(fixture{s, c, t})
		s.Close()
		if left := c.open.Load(); left != 0 {
			t.Errorf("%d accounts are still open", left)
		}
	})
}

func (f fixture) logIn(user, password string, want error) string {
	f.t.Helper()
	token, err := f.LogIn(f.t.Context(), office, user, password)
	if !errors.Is(err, want) {
		f.t.Errorf("the login of %s gives %v, want %v", user, err, want)
	}
	return token
}

func (f fixture) expect(token string, isValid bool) (account *fakeAccount) {
	f.t.Helper()
	f.KeepAlive(token)
	if got := f.Use(f.t.Context(), token, func(_ context.Context, a *fakeAccount) { account = a }); got != isValid {
		f.t.Errorf("the session is valid: %t, want %t", got, isValid)
	}
	return account
}

func TestOnlyTheSessionsOfOneCredentialShareAnAccount(t *testing.T) {
	withStore(t, func(f fixture) {
		laptop, phone, other := f.logIn("alice", "right", nil), f.logIn("alice", "right", nil), f.logIn("bob", "right", nil)
		if a := f.expect(laptop, true); a != f.expect(phone, true) || a == f.expect(other, true) {
			f.t.Error("the accounts do not follow the users")
		}
		f.expect(f.logIn("alice", "wrong", ErrRefused), false)
		f.LogOut(laptop)
		f.LogOut(laptop)
		f.expect(laptop, false)
		f.expect(phone, true)
	})
}

func TestSessionsExpire(t *testing.T) {
	withStore(t, func(f fixture) {
		used, idle := f.logIn("alice", "right", nil), f.logIn("bob", "right", nil)
		const pause = 50 * time.Minute
		for range MaxLifetime / pause {
			time.Sleep(pause)
			f.expect(used, true)
		}
		if open := f.cluster.open.Load(); open != 1 {
			f.t.Errorf("%d accounts are open, although one is idle", open)
		}
		f.expect(idle, false)
		time.Sleep(pause)
		f.expect(used, false)
	})
}

func TestOnlyKeepAlivePostponesTheIdleTimeout(t *testing.T) {
	withStore(t, func(f fixture) {
		used, reloading := f.logIn("alice", "right", nil), f.logIn("alice", "right", nil)
		time.Sleep(50 * time.Minute)
		f.KeepAlive(used)
		f.Use(f.t.Context(), reloading, func(context.Context, *fakeAccount) {})
		time.Sleep(50 * time.Minute)
		f.expect(used, true)
		f.expect(reloading, false)
	})
}

func TestChangedPasswordEndsOnlyTheEarlierSessions(t *testing.T) {
	withStore(t, func(f fixture) {
		earlier := f.logIn("alice", "right", nil)
		f.set("new", false)
		f.logIn("alice", "right", ErrRefused)
		later, began := f.logIn("alice", "new", nil), time.Now()
		f.Use(f.t.Context(), earlier, func(ctx context.Context, _ *fakeAccount) { <-ctx.Done() })
		if took := time.Since(began); took > time.Minute {
			f.t.Errorf("a request of the earlier session went on for %v", took)
		}
		f.expect(earlier, false)
		f.expect(later, true)
	})
}

func TestUnconfirmedCredentialEndsWithinFiveMinutes(t *testing.T) {
	withStore(t, func(f fixture) {
		token := f.logIn("alice", "right", nil)
		time.Sleep(10*time.Minute + time.Second)
		f.set("right", true)
		time.Sleep(4 * time.Minute)
		f.expect(token, true)
		time.Sleep(59 * time.Second)
		f.expect(token, false)
	})
}

func TestSessionsAreLimited(t *testing.T) {
	withStore(t, func(f fixture) {
		var tokens []string
		for range MaxPerUser + 1 {
			tokens = append(tokens, f.logIn("alice", "right", nil))
			f.expect(tokens[0], true)
		}
		f.expect(tokens[1], false)
		first := f.logIn("bob", "right", nil)
		f.logIn("carol", "right", ErrFull)
		f.expect(f.logIn("bob", "right", nil), true)
		f.expect(first, false)
		time.Sleep(time.Hour)
		f.logIn("carol", "right", nil)
	})
}

func TestConcurrentAndAbandonedGuessesAreCounted(t *testing.T) {
	withStore(t, func(f fixture) {
		var checked atomic.Int32
		var guessing sync.WaitGroup
		ctx, hangUp := context.WithTimeout(f.t.Context(), 1500*time.Microsecond)
		defer hangUp()
		for range 100 {
			guessing.Go(func() {
				if _, err := f.LogIn(ctx, office, "alice", "wrong"); errors.Is(err, ErrRefused) {
					checked.Add(1)
				}
			})
		}
		guessing.Wait()
		if checked.Load() != maxFailuresOfUserAtAddress {
			f.t.Errorf("%d passwords were checked", checked.Load())
		}
		f.logIn("alice", "right", BlockedError{failureWindow})
		f.logIn("bob", "right", nil)
		time.Sleep(failureWindow)
		f.logIn("alice", "right", nil)
	})
}

func TestOutageLocksNobodyOut(t *testing.T) {
	withStore(t, func(f fixture) {
		f.set("right", true)
		for range maxFailuresOfUserAtAddress + 1 {
			f.logIn("alice", "right", context.DeadlineExceeded)
		}
		f.set("right", false)
		f.logIn("alice", "right", nil)
	})
}

func TestFailuresAreLimitedByAddressAndByUser(t *testing.T) {
	for want, attempt := range map[int]func(i int) (address, user string){
		maxFailuresOfUserAtAddress: func(i int) (string, string) { return fmt.Sprintf("2001:db8::%x", i), "alice" },
		maxFailuresOfAddress:       func(i int) (string, string) { return "192.0.2.1", fmt.Sprint(i) },
		maxFailuresOfUser:          func(i int) (string, string) { return fmt.Sprint("::ffff:192.0.2.", i), "alice" },
	} {
		var all failures
		for i := range want + 1 {
			address, user := attempt(i)
			if _, err := all.begin(netip.MustParseAddr(address), user); (err != nil) != (i == want) {
				t.Errorf("attempt %d of %d: %v", i+1, want, err)
			}
		}
		if _, err := all.begin(netip.MustParseAddr("198.51.100.1"), "bob"); err != nil {
			t.Errorf("another user at another address: %v", err)
		}
	}
	full := failures{recent: slices.Repeat([]*attempt{{time: time.Now()}}, maxFailures)}
	if _, err := full.begin(office, "alice"); err == nil {
		t.Error("the list of failures grows beyond its limit")
	}
}

func TestOnlyTheNewestReplacedSessionsAreRemembered(t *testing.T) {
	withStore(t, func(f fixture) {
		var tokens []string
		for range MaxPerUser + maxReplaced + 1 {
			tokens = append(tokens, f.logIn("alice", "right", nil))
		}
		last := len(tokens) - 1
		f.LogOut(tokens[last])
		for i, want := range map[int]bool{0: false, 1: true, maxReplaced: true, maxReplaced + 1: false, last: false} {
			if got := f.WasReplaced(tokens[i]); got != want {
				f.t.Errorf("session %d was replaced: %t, want %t", i, got, want)
			}
		}
	})
}

func TestEachLockoutIsLoggedOnceAndWithoutTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		all := failures{log: zerolog.New(&log)}
		for range 2 {
			for range 3 * maxFailuresOfUserAtAddress {
				_, _ = all.begin(office, "alice")
			}
			time.Sleep(failureWindow)
		}
		const line = `{"level":"warn","address":"192.0.2.1","reason":"too many logins have failed for one user name from this address",` +
			`"remaining_ms":300000,"message":"logins to the console are locked out"}` + "\n"
		if log.String() != line+line {
			t.Errorf("the log is %s", &log)
		}
	})
}
