package admin

import (
	"context"
	"slices"
	"syscall"
	"testing"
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
