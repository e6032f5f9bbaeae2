package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	g "maragu.dev/gomponents"
)

// confirmation returns the request with which a browser on this machine confirms a new proposal.
func confirmation(c *Console, apply func(context.Context) error) (newRequest func() *http.Request, page string) {
	p := &proposal{question: "Really?", details: func(query) g.Node { return group() }, apply: func(ctx context.Context) (string, g.Node, error) {
		return "Applied", group(), apply(ctx)
	}}
	c.anyone.proposals.add(p)
	return func() *http.Request {
		r := httptest.NewRequest(http.MethodPost, "http://localhost:8080/confirm", strings.NewReader(url.Values{"token": {c.anyone.token}, "change": {p.id}}.Encode()))
		r.RemoteAddr = "127.0.0.1:50000"
		r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {"http://localhost:8080"}, "Sec-Fetch-Site": {"same-origin"}}
		return r
	}, to("/confirm", "change", p.id)
}

func respond(c *Console, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	c.handler().ServeHTTP(w, r)
	return w
}

func localGet(c *Console, path string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, "http://localhost:8080"+path, nil)
	r.RemoteAddr = "[::1]:50000"
	return respond(c, r)
}

func TestOnlyTheConsolesOwnFormsChangeAnything(t *testing.T) {
	header := func(name, value string) func(*Console, *http.Request) {
		return func(_ *Console, r *http.Request) { r.Header.Set(name, value) }
	}
	host := func(name string) func(*Console, *http.Request) {
		return func(_ *Console, r *http.Request) {
			r.Host = name
			r.Header.Set("Origin", "http://"+name)
		}
	}
	for name, test := range map[string]struct {
		alter  func(*Console, *http.Request)
		status int
	}{
		"its own page":       {func(*Console, *http.Request) {}, http.StatusSeeOther},
		"a loopback address": {host("[::1]:9000"), http.StatusSeeOther},
		"another site":       {header("Sec-Fetch-Site", "cross-site"), http.StatusForbidden},
		"the same site":      {header("Sec-Fetch-Site", "same-site"), http.StatusForbidden},
		"another port":       {header("Origin", "http://localhost:3000"), http.StatusForbidden},
		"a sandbox":          {header("Origin", "null"), http.StatusForbidden},
		"a proxy":            {header("X-Forwarded-For", "192.0.2.7"), http.StatusForbidden},
		"a proxy's name":     {host("console.example"), http.StatusForbidden},
		"a rebound name":     {host("rebound.example:8080"), http.StatusMisdirectedRequest},
		"another machine":    {func(_ *Console, r *http.Request) { r.RemoteAddr = "192.0.2.7:50000" }, http.StatusForbidden},
		"another token":      {func(c *Console, _ *http.Request) { c.anyone.token = New(Config{}).anyone.token }, http.StatusForbidden},
		"not a form":         {header("Content-Type", "text/plain"), http.StatusForbidden},
		"read-only":          {func(c *Console, _ *http.Request) { c.cfg.AllowChanges = false }, http.StatusMethodNotAllowed},
		"another method":     {func(_ *Console, r *http.Request) { r.Method = http.MethodPut }, http.StatusMethodNotAllowed},
		"a link": {func(c *Console, r *http.Request) {
			r.Method, r.URL.RawQuery = http.MethodGet, "token="+c.anyone.token+"&change="+c.anyone.proposals.recent[0].id
		}, http.StatusOK},
		"a large form": {func(_ *Console, r *http.Request) {
			r.Body = httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("a", maxFormBytes+1))).Body
		}, http.StatusRequestEntityTooLarge},
	} {
		c, applied := New(Config{AllowChanges: true, Hosts: []string{"console.example"}}), false
		newRequest, _ := confirmation(c, func(context.Context) error { applied = true; return nil })
		r := newRequest()
		test.alter(c, r)
		w := respond(c, r)
		if w.Code != test.status || applied != (test.status == http.StatusSeeOther) {
			t.Errorf("%s: status %d, applied %t; want status %d", name, w.Code, applied, test.status)
		}
		if w.Code >= 400 && strings.Contains(w.Body.String(), c.anyone.token) {
			t.Errorf("%s: the refusal has the token", name)
		}
	}
}

func TestReadOnlyConsoleHasNoForms(t *testing.T) {
	c := New(Config{})
	for _, path := range []string{"/new-topic", "/send?name=orders", "/reset?id=billing", "/confirm"} {
		if w := localGet(c, path); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "--allow-changes") || strings.Contains(w.Body.String(), "<form") {
			t.Errorf("%s: status %d: %s", path, w.Code, w.Body)
		}
	}
}

func TestDoubleClickAppliesOnce(t *testing.T) {
	c := New(Config{AllowChanges: true})
	entered, release := make(chan struct{}, 2), make(chan struct{}) // room for a second, wrong entry
	newRequest, page := confirmation(c, func(ctx context.Context) error {
		entered <- struct{}{}
		<-release
		return ctx.Err()
	})
	var clicks sync.WaitGroup
	ctx, abandon := context.WithCancel(t.Context())
	clicks.Go(func() { respond(c, newRequest().WithContext(ctx)) })
	<-entered
	abandon()
	clicks.Go(func() {
		if got := respond(c, newRequest()).Header().Get("Location"); got != page {
			t.Errorf("the second click leads to %q", got)
		}
	})
	close(release)
	clicks.Wait()
	if body := localGet(c, page).Body.String(); len(entered) > 0 || !strings.Contains(body, "Applied") || strings.Contains(body, "<form") {
		t.Errorf("applied %d more times, and the page has %s", len(entered), body)
	}
}

func TestFailedChangeIsNotRepeated(t *testing.T) {
	c, attempts := New(Config{AllowChanges: true}), 0
	newRequest, page := confirmation(c, func(context.Context) error { attempts++; return errors.New("may or may not be stored") })
	respond(c, newRequest())
	respond(c, newRequest())
	if w := localGet(c, page); attempts != 1 || w.Code != http.StatusBadGateway || !strings.Contains(w.Body.String(), "may or may not") {
		t.Errorf("%d attempts, status %d: %s", attempts, w.Code, w.Body)
	}
}

func TestProposalsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{AllowChanges: true})
		apply := func(context.Context) error { t.Error("a forgotten proposal was applied"); return nil }
		oldest, _ := confirmation(c, apply)
		var newest func() *http.Request
		for range c.anyone.proposals.limit {
			newest, _ = confirmation(c, apply)
		}
		if w := respond(c, oldest()); w.Code != http.StatusGone || len(c.anyone.proposals.recent) != c.anyone.proposals.limit {
			t.Errorf("status %d, with %d proposals", w.Code, len(c.anyone.proposals.recent))
		}
		time.Sleep(proposalLife + time.Second)
		if w := respond(c, newest()); w.Code != http.StatusGone {
			t.Errorf("status %d for an old proposal", w.Code)
		}
	})
}

func TestFormsAreReadAsTyped(t *testing.T) {
	r, _, err := parseRecord(query{url.Values{"value": {"\r\n a\r\n"}, "headers": {"a=b=c\r\n\r\n a = d \r\n"}}})
	if err != nil || r.Key != nil || string(r.Value) != "\n a\n" || len(r.Headers) != 2 || string(r.Headers[0].Value) != "b=c" || r.Headers[1].Key != "a" {
		t.Errorf("got %+v, %v", r, err)
	}
	for form, null := range map[string]bool{"value=": false, "value=&null=1": true} {
		values, _ := url.ParseQuery(form)
		if r, _, err := parseRecord(query{values}); err != nil || (r.Value == nil) != null {
			t.Errorf("%s: the value is %#v: %v", form, r.Value, err)
		}
	}
	if _, _, err := parseRecord(query{url.Values{"value": {"a"}, "null": {"1"}}}); err == nil {
		t.Error("a tombstone with a value was accepted")
	}
	for _, form := range []string{"partitions=0", "partitions=4294967297", "replicas=65537", "configs=compact", "configs=a=1%0Aa=2", "name=__consumer_offsets"} {
		values, _ := url.ParseQuery(form)
		if topic, _, err := parseNewTopic(query{values}); err == nil {
			t.Errorf("%s gives %+v", form, topic)
		}
	}
}
