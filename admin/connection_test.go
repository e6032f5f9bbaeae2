package admin

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"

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
