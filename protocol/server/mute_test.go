package server

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestMutedConnectionGetsItsResponseAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipeListener()
		_, stop := serveOn(t, Config{}, ln, metadata(func(ctx context.Context, req *Request) Answer {
			req.Conn.Mute(10 * time.Second)
			req.Conn.Mute(time.Second) // does not shorten it
			return empty(ctx, req)
		}))
		defer stop()
		p, began := ln.connect(t), time.Now()
		for id := range int32(3) {
			p.send(id, metadataRequest())
			p.expect(id)
			if got, want := time.Since(began), time.Duration(id)*10*time.Second; got != want {
				t.Errorf("response %d came after %v, want %v", id, got, want)
			}
		}
	})
}

func TestAddressQuotaSparesTheProtectedListener(t *testing.T) {
	limits := NoConnectionLimits()
	limits.Protected = "INTERNAL"
	cs := NewConnections(limits)
	cs.SetAddressQuota(func(netip.Addr) (time.Duration, bool) { return time.Second, false })
	cs.serve("INTERNAL")
	if cs.withinQuota(&Conn{Listener: "INTERNAL"}) {
		t.Error("the only listener is exempt")
	}
	cs.serve("EXTERNAL")
	if !cs.withinQuota(&Conn{Listener: "INTERNAL"}) || cs.withinQuota(&Conn{Listener: "EXTERNAL"}) {
		t.Error("of two listeners, only the protected one must be exempt")
	}
}
