package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/protocol"
)

// probedConsole is a console whose probe of Describe on the cluster is a fake. Use it within synctest.Test.
type probedConsole struct {
	*Console
	response atomic.Pointer[error] // context.DeadlineExceeded makes the probe hang
	probes   atomic.Int32
}

func startProbedConsole(t *testing.T) *probedConsole {
	c := &probedConsole{Console: New(Config{})}
	c.anyone.rights = map[string]*rightCheck{describeCluster: newRightCheck(func(ctx context.Context) error {
		c.probes.Add(1)
		response := *c.response.Load()
		if errors.Is(response, context.DeadlineExceeded) {
			<-ctx.Done()
		}
		return response
	})}
	go c.anyone.runProbes(t.Context()) // synctest.Test waits for it
	return c
}

func (c *probedConsole) respondWith(err error) { c.response.Store(&err) }

func (c *probedConsole) listsACLs() bool {
	return strings.Contains(localGet(c.Console, "/manual").Body.String(), `href="/acls"`)
}

func TestOnlyADenialRemovesAMenuEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startProbedConsole(t)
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
			c.respondWith(step.response)
			for range 3 {
				page := localGet(c.Console, "/manual").Body.String()
				if strings.Contains(page, `href="/acls"`) != step.isListed || strings.Contains(page, "shows only") == step.isListed {
					t.Errorf("step %d: the menu should list the ACLs: %t; got %s", i, step.isListed, page)
				}
			}
			if probes := int(c.probes.Load()); probes != i+1 {
				t.Errorf("step %d: %d probes so far", i, probes)
			}
			time.Sleep(2 * maxCheckInterval)
		}
	})
}

func TestUnansweredProbeIsRepeatedAfterSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startProbedConsole(t)
		c.respondWith(context.DeadlineExceeded)
		c.listsACLs()
		c.respondWith(protocol.ErrClusterAuthorizationFailed)
		time.Sleep(probeTimeout - firstRightsWait + unansweredPause/2)
		if !c.listsACLs() {
			t.Error("the probe was repeated without a pause")
		}
		for range 5 {
			time.Sleep(unansweredPause)
			if c.listsACLs() || c.probes.Load() != 2 {
				t.Fatalf("after %d probes, the menu lists the ACLs: %t", c.probes.Load(), c.listsACLs())
			}
		}
	})
}

func TestPagesWaitLongOnlyForTheFirstProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startProbedConsole(t)
		c.respondWith(context.DeadlineExceeded)
		for _, want := range []time.Duration{firstRightsWait, laterRightsWait} {
			began := time.Now()
			for range 3 {
				c.listsACLs()
			}
			if took := time.Since(began); took != want {
				t.Errorf("three pages took %v, want %v", took, want)
			}
			time.Sleep(maxCheckInterval)
		}
	})
}

func TestGrantEndsThePauseOfTheSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startProbedConsole(t)
		c.respondWith(nil)
		c.listsACLs()
		denied := time.Now().Add(time.Second)
		for _, response := range []error{protocol.ErrClusterAuthorizationFailed, nil} {
			time.Sleep(maxCheckInterval)
			if c.anyone.maySampleSizes(denied) {
				t.Error("the pause has ended before a probe was allowed")
			}
			c.respondWith(response)
			c.listsACLs()
		}
		if !c.anyone.maySampleSizes(denied) {
			t.Error("the pause continues after the grant")
		}
	})
}

func TestDeniedLinksAreRemovedButNoText(t *testing.T) {
	const text = `<a href="/timeline">a record</a>`
	v := New(Config{}).anyone
	v.rights = map[string]*rightCheck{readMetadataLog: {isDenied: true}}
	allowed := group(link("/acls", text), hidden("q", text), link("?page=2", "Next"))
	denied := group(link(to("/explain", "name", text), text), tab("/timeline", true, "Timeline"), button("/state", "Later"))
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	got := v.withoutDeniedLinks(r, rendered(group(denied, allowed, nameLink("/explain", text), denied)))
	if want := rendered(group(allowed, named(text))); string(got) != string(want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyABrowserThatMayChangeIsOfferedChanges(t *testing.T) {
	c := New(Config{AllowChanges: true})
	for peer, isOffered := range map[string]bool{"127.0.0.1:50000": true, "192.0.2.7:50000": false} {
		r, w := httptest.NewRequest(http.MethodGet, "http://localhost/topics", nil), httptest.NewRecorder()
		r.RemoteAddr = peer
		c.anyone.render(w, r, page{build: func(context.Context, query) (g.Node, error) {
			return c.anyone.changeButton("/new-topic", "New topic"), nil
		}})
		if strings.Contains(w.Body.String(), "New topic") != isOffered {
			t.Errorf("%s should be offered the change: %t; got %s", peer, isOffered, w.Body)
		}
	}
}

func TestDeniedPageDoesNotLinkToItself(t *testing.T) {
	w := httptest.NewRecorder()
	New(Config{}).anyone.render(w, httptest.NewRequest(http.MethodGet, "/acls", nil), page{
		build: func(context.Context, query) (g.Node, error) { return nil, protocol.ErrClusterAuthorizationFailed },
	})
	if w.Code != http.StatusForbidden || strings.Contains(w.Body.String(), `href="?`) {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
}

func TestOverviewOfATeamSaysWhatIsNotChecked(t *testing.T) {
	const sentence = "The quorum and the disks are not checked."
	v := New(Config{}).anyone
	v.rights = map[string]*rightCheck{describeCluster: {isDenied: true}}
	expectWords(t, v.onlyPermitted(v.pages()["/"]), sentence)
	expectWords(t, v.onlyPermitted(v.pages()["/topics"]), "!"+sentence)
	v.rights = map[string]*rightCheck{readMetadataLog: {isDenied: true}}
	expectWords(t, v.onlyPermitted(v.pages()["/"]), "!"+sentence)
}
