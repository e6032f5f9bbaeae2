package console

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
)

func TestOnlyADenialRemovesAMenuEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, probes := New(Config{}), 0
		var response error
		c.anyone.probes = map[string]probe{describeCluster: func(ctx context.Context) error {
			probes++
			if errors.Is(response, context.DeadlineExceeded) {
				<-ctx.Done()
			}
			return response
		}}
		for i, step := range []struct {
			response error
			isListed bool
		}{
			{context.DeadlineExceeded, true},
			{errors.New("connection refused"), true},
			{protocol.ErrClusterAuthorizationFailed, false},
			{context.DeadlineExceeded, false},
			{nil, true},
		} {
			response = step.response
			began := time.Now()
			for range 3 {
				page := localGet(c, "/manual").Body.String()
				if strings.Contains(page, `href="/acls"`) != step.isListed || strings.Contains(page, "shows only") == step.isListed {
					t.Errorf("step %d: the menu should list the ACLs: %t; got %s", i, step.isListed, page)
				}
			}
			if took := time.Since(began); probes != i+1 || took > rightsTimeout {
				t.Errorf("step %d: %d probes so far, and three pages took %v", i, probes, took)
			}
			time.Sleep(maxCheckInterval)
		}
	})
}

func TestDeniedLinksAreRemovedButNoText(t *testing.T) {
	const text = `<a href="/timeline">a record</a>`
	v := New(Config{}).anyone
	v.denials.Store(&denials{rights: map[string]bool{readMetadataLog: true}})
	allowed := group(link("/acls", text), hidden("q", text), link("?page=2", "Next"))
	denied := group(link(to("/explain", "name", text), named(text)), tab("/timeline", true, "Timeline"))
	got := v.withoutDeniedLinks(rendered(group(denied, allowed, denied)))
	if want := rendered(allowed); string(got) != string(want) {
		t.Errorf("got %s, want %s", got, want)
	}
}
