package node

import (
	"context"
	"maps"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol/server"
)

func TestConnectionLimitsDoNotWaitForDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			applied atomic.Pointer[server.ConnectionLimits]
			lookups atomic.Int32
			hangs   atomic.Bool
		)
		n := &node{Node: host.Node{Config: &config.Config{}, RequestLog: zerolog.Nop()}}
		l := n.newConnectionLimits()
		l.apply = func(limits server.ConnectionLimits) { applied.Store(&limits) }
		l.lookup = func(ctx context.Context, host string) ([]net.IPAddr, error) {
			if lookups.Add(1); hangs.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return []net.IPAddr{{IP: net.IPv4(192, 0, 2, host[0])}}, nil
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.run(ctx)
		expect := func(when string, want map[string]int) {
			t.Helper()
			synctest.Wait()
			if got := applied.Load().PerIPOverrides; !maps.Equal(got, want) {
				t.Errorf("%s, the overrides are %v, want %v", when, got, want)
			}
		}
		l.set(config.Connections{PerIPOverrides: map[string]int{"a": 1}})
		expect("at first", map[string]int{"192.0.2.97": 1})

		hangs.Store(true)
		l.set(config.Connections{PerIP: 7, PerIPOverrides: map[string]int{"a": 1}})
		expect("after a change of another key", map[string]int{"192.0.2.97": 1})
		if applied.Load().PerIP != 7 || lookups.Load() != 1 {
			t.Errorf("max.connections.per.ip is %d after %d lookups", applied.Load().PerIP, lookups.Load())
		}
		l.set(config.Connections{PerIPOverrides: map[string]int{"a": 2, "b": 3}})
		expect("during the lookups", map[string]int{"192.0.2.97": 2})
		time.Sleep(3 * lookupTimeout)
		expect("after they have failed", map[string]int{"192.0.2.97": 2})

		hangs.Store(false)
		time.Sleep(lookupRetry)
		expect("once DNS is back", map[string]int{"192.0.2.97": 2, "192.0.2.98": 3})
	})
}
