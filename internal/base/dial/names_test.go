package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowLookupServesALaterAttempt(t *testing.T) {
	for _, tt := range []struct {
		takes                     time.Duration
		wantAttempts, wantLookups int
	}{{0, 1, 2}, {5 * time.Second, 3, 1}} {
		synctest.Test(t, func(t *testing.T) {
			lookups := 0
			r := resolver{find: func(context.Context, string) ([]netip.Addr, error) {
				lookups++
				time.Sleep(tt.takes)
				return []netip.Addr{netip.IPv6Loopback()}, nil
			}}
			attemptsToResolve := func() int {
				for attempts := 1; ; attempts++ {
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					_, err := r.resolve(ctx, "node")
					cancel()
					if err == nil {
						return attempts
					}
				}
			}
			if first, second := attemptsToResolve(), attemptsToResolve(); first != tt.wantAttempts || second != 1 || lookups != tt.wantLookups {
				t.Errorf("a lookup of %v: %d and %d attempts with %d lookups", tt.takes, first, second, lookups)
			}
			time.Sleep(slowResultLifetime + time.Second)
			attemptsToResolve()
			if lookups != tt.wantLookups+1 {
				t.Error("an old result is still in use")
			}
		})
	}
}

func TestDeadAddressDoesNotUseUpAnAttempt(t *testing.T) {
	dead, refusing, live := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3")
	dial := func(ctx context.Context, address netip.Addr) (net.Conn, error) {
		switch address {
		case dead:
			<-ctx.Done()
			return nil, ctx.Err()
		case refusing:
			return nil, syscall.ECONNREFUSED
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	for _, tt := range []struct {
		addresses []netip.Addr
		want      error
	}{
		{[]netip.Addr{dead, dead, refusing, live}, nil},
		{[]netip.Addr{live, dead}, nil},
		{[]netip.Addr{refusing, refusing}, syscall.ECONNREFUSED},
		{[]netip.Addr{dead, refusing}, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if conn, err := connectAny(ctx, tt.addresses, dial); !errors.Is(err, tt.want) || (conn == nil) == (err == nil) {
				t.Errorf("%v: got %v, want %v", tt.addresses, err, tt.want)
			}
		})
	}
}
