package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

func TestSlowBootstrapAddressGetsItsFullTimeLast(t *testing.T) {
	c := &Client{cfg: Config{Servers: []string{"slow", "down"}, Timeout: DefaultTimeout}}
	var tried []dialTarget
	err := c.atAnyAddress(t.Context(), func(_ context.Context, target dialTarget) error {
		tried = append(tried, target)
		switch {
		case target.address == "down":
			return syscall.ECONNREFUSED
		case target.timeout < handshakeTimeout:
			return context.DeadlineExceeded
		}
		return nil
	})
	want := []dialTarget{{"slow", briefHandshakeTimeout}, {"down", briefHandshakeTimeout}, {"slow", handshakeTimeout}}
	if err != nil || !slices.Equal(tried, want) {
		t.Errorf("tried %v with the result %v, want %v and no error", tried, err, want)
	}
}

func TestLoginThatRunsOutOfTimeIsNoRefusal(t *testing.T) {
	c := clientOfCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.connection.SASL = oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		cancel()
		return oauth.Auth{}, errors.New("no token yet")
	})

	_, err := c.dial(ctx, c.cfg.Servers[0])
	if isFinal(err) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error, and not as a final one", err)
	}
}

func TestPostponedBootstrapAddressIsReportedOnce(t *testing.T) {
	c := &Client{cfg: Config{Timeout: DefaultTimeout}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := c.tryEach(ctx, []string{"first", "second"}, func(_ context.Context, target dialTarget) error {
		if target.timeout == handshakeTimeout {
			cancel()
		}
		return context.DeadlineExceeded
	})
	if want := "first: context deadline exceeded\nsecond: context deadline exceeded"; err == nil || err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}

func TestAddressThatHadNoTimeIsNotBlamed(t *testing.T) {
	c := &Client{cfg: Config{Servers: []string{"healthy"}, Timeout: DefaultTimeout}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	err := c.atAnyAddress(ctx, func(ctx context.Context, _ dialTarget) error {
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "healthy") {
		t.Errorf("got %v, want a timeout that names no address", err)
	}
}

func TestLastAttemptWithoutTimeKeepsTheEarlierError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{cfg: Config{Servers: []string{"down"}, Timeout: retryPause + time.Millisecond, Wait: true}}
		attempts := 0
		err := c.atAnyAddress(t.Context(), func(ctx context.Context, _ dialTarget) error {
			if attempts++; attempts == 1 {
				return syscall.ECONNREFUSED
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if attempts != 2 || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v after %d attempts, want the refused connection after 2", err, attempts)
		}
	})
}

func TestShortTimeoutsGrowOnlyOnASlowLink(t *testing.T) {
	for handshake, want := range map[time.Duration]time.Duration{time.Millisecond: 2 * time.Second, 1500 * time.Millisecond: 5 * time.Second} {
		var c Client
		c.handshakeTime.Store(int64(handshake))
		if got := c.withLinkDelay(2 * time.Second); got != want {
			t.Errorf("after a handshake of %v, the timeout is %v, want %v", handshake, got, want)
		}
	}
}

func TestTimeoutOfANestedStepNamesItsLimitOnce(t *testing.T) {
	c := clientOfCluster(t)
	if err := c.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.cfg.Timeout = time.Millisecond
	err := c.run(t.Context(), func(ctx context.Context) error {
		return c.atAnyAddress(ctx, func(ctx context.Context, _ dialTarget) error {
			<-ctx.Done()
			return ctx.Err()
		})
	})
	if !errors.Is(err, context.DeadlineExceeded) || strings.Count(err.Error(), "no response within") != 1 {
		t.Errorf("got %v", err)
	}
}
