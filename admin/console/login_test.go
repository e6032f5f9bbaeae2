package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoRouteIsServedWithoutASession(t *testing.T) {
	c := New(Config{Name: "payments", Login: &Login{}, AllowChanges: true, PathPrefix: "/kafka"})
	for path, takesForm := range routePaths() {
		for _, prefix := range []string{"/kafka", ""} {
			w := localGet(c, prefix+path+"?name=a")
			if want := "/kafka" + to(loginPath, "next", path+"?name=a"); w.Header().Get("Location") != want || w.Body.Len() > 0 {
				t.Errorf("%s: status %d, %v", prefix+path, w.Code, w.Header())
			}
		}
		w := respond(c, httptest.NewRequest(http.MethodPost, "https://localhost/kafka"+path, nil))
		if w.Code != choose(takesForm, http.StatusForbidden, http.StatusMethodNotAllowed) || strings.Contains(w.Body.String(), "payments") {
			t.Errorf("POST %s: status %d: %s", path, w.Code, w.Body)
		}
	}
	if got := localGet(c, "/kafka//topics?q=a").Header().Get("Location"); got != "/kafka/topics?q=a" {
		t.Errorf("a double slash leads to %s", got)
	}
	for _, path := range []string{"/livez", "/kafka/readyz"} {
		if w := respond(c, httptest.NewRequest(http.MethodGet, "http://any-name"+path, nil)); w.Code != http.StatusOK {
			t.Errorf("%s: status %d", path, w.Code)
		}
	}
}

func TestLoginNeedsTLSLoopbackOrADeclaredProxy(t *testing.T) {
	login := &Login{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("::1/128")}}
	for _, test := range []struct{ url, peer, proto, forwardedFor, want string }{
		{"http://localhost", "127.0.0.1", "", "", "127.0.0.1"},
		{"https://console", "192.0.2.1", "", "198.51.100.1", "192.0.2.1"},
		{"http://console", "10.0.0.1", "https", "198.51.100.1, 192.0.2.1:4711, 10.0.0.2", "192.0.2.1"},
		{"http://console", "[::ffff:10.0.0.1]", "https", "unknown", "10.0.0.1"},
		{"http://localhost", "[::1]", "", "", "refused"},
		{"http://console", "10.0.0.1", "https", "", "refused"},
		{"http://localhost", "192.0.2.1", "", "", "refused"},
		{"http://console", "127.0.0.1", "", "", "refused"},
		{"http://localhost", "127.0.0.1", "https", "192.0.2.1", "refused"},
		{"http://localhost", "127.0.0.1", "http", "", "refused"},
		{"http://console", "192.0.2.1", "https", "10.0.0.1", "refused"},
		{"http://console", "10.0.0.1", "", "192.0.2.1", "refused"},
		{"https://console", "10.0.0.1", "http", "192.0.2.1", "refused"},
	} {
		r := httptest.NewRequest(http.MethodGet, test.url, nil)
		r.RemoteAddr = test.peer + ":50000"
		r.Header = http.Header{"X-Forwarded-Proto": {test.proto}, "X-Forwarded-For": {test.forwardedFor}}
		if b, err := login.browserOf(r); choose(err == nil, b.address.String(), "refused") != test.want {
			t.Errorf("%+v: got %v, %v", test, b.address, err)
		}
	}
}

func TestClickOnALivePageIsNoAutoRefresh(t *testing.T) {
	for _, test := range []struct {
		url, fetchUser string
		want           bool
	}{{"/topics?live=1", "", true}, {"/topics?live=1", "?1", false}, {"/topics", "", false}} {
		r := httptest.NewRequest(http.MethodGet, test.url, nil)
		r.Header.Set("Sec-Fetch-User", test.fetchUser)
		if got := isAutoRefresh(r); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestOtherSitesCannotLogInOrOut(t *testing.T) {
	c := New(Config{Login: &Login{}})
	for _, path := range []string{loginPath, logoutPath} {
		for name, value := range map[string]string{"Sec-Fetch-Site": "same-site", "Origin": "https://localhost:3000"} {
			r := httptest.NewRequest(http.MethodPost, "https://localhost"+path, nil)
			r.Header.Set(name, value)
			if w := respond(c, r); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "another site") {
				t.Errorf("%s with %s: status %d", path, name, w.Code)
			}
		}
	}
}

func FuzzLoginReturnsOnlyToTheConsole(f *testing.F) {
	for _, next := range []string{"/topic?name=a", "//other.example/", `/\other.example`, "https://other.example/topics", "/login", "/?\r\nA: b", "javascript:1"} {
		f.Add(next)
	}
	f.Fuzz(func(t *testing.T, next string) {
		got := returnURL(next)
		if path, _, _ := strings.Cut(got, "?"); !isRoute(path) || strings.ContainsAny(got, "\r\n") {
			t.Errorf("%q returns to %q", next, got)
		}
	})
}

func TestBackupPageAdvisesNoFlagThatALoginRefuses(t *testing.T) {
	v := &viewer{Console: &Console{cfg: Config{Login: &Login{}}}}
	_, advice := v.listPoints(t.Context(), "")
	if !strings.Contains(advice, "klamm backup status --points") || strings.Contains(advice, "start the console") {
		t.Errorf("the advice is %q", advice)
	}
}

func TestPrefixChangesLinksButNoText(t *testing.T) {
	const text = `<a href="/x">`
	w := httptest.NewRecorder()
	New(Config{PathPrefix: "/kafka"}).send(w, http.StatusOK, rendered(group(link("/topics", text), hidden("q", text), link("?page=2"), coloured(`"a href="/x"`))))
	if page := w.Body.String(); strings.Count(page, "/kafka") != 1 || !strings.Contains(page, `href="/kafka/topics"`) {
		t.Errorf("got %s", page)
	}
	for text, want := range map[string]string{"": "", "/": "", "kafka/": "/kafka", "/a/b.c": "/a/b.c", "/a/../b": "refused", `/a"`: "refused", "https://a/b": "refused"} {
		if got, err := ParsePathPrefix(text); choose(err == nil, got, "refused") != want {
			t.Errorf("%q gives %q, %v", text, got, err)
		}
	}
}

func TestCopyOfTheMetadataLogIsNeverPassedOn(t *testing.T) {
	all, alice, bob := newFollowers(1, 1), new(viewer), new(viewer)
	first, _, _ := all.claim(alice, followerLease)
	if _, _, err := all.claim(bob, followerLease); !errors.Is(err, errNoFollower) {
		t.Errorf("an overview has displaced a copy in use: %v", err)
	}
	if again, _, _ := all.claim(alice, 0); first == nil || again != first {
		t.Error("the owner has lost the copy")
	}
	second, _, _ := all.claim(bob, 0)
	all.release(bob)
	if third, _, err := all.claim(alice, followerLease); err != nil || second == first || third == second {
		t.Errorf("a copy has changed its owner: %v", err)
	}
}

func TestOneUsersPagesLeaveTurnsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{Login: &Login{}})
		busy := c.newViewer("alice", nil, nil)
		for i := range 4 * maxRequests {
			go busy.awaitTurn(t.Context(), page{readsRecords: i < maxRequests})
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.newViewer("bob", nil, nil).awaitTurn(ctx, page{readsRecords: true}); err != nil {
			t.Error(err)
		}
	})
}

func TestThrottledUsersLeaveAReaderForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, records := New(Config{Login: &Login{}}), page{readsRecords: true}
		for _, user := range []string{"alice", "bob"} {
			throttled := c.newViewer(user, nil, nil)
			release, _ := throttled.awaitTurn(t.Context(), records)
			time.Sleep(2 * slowRead)
			release()
			go throttled.awaitTurn(t.Context(), records)
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.newViewer("carol", nil, nil).awaitTurn(ctx, records); err != nil {
			t.Error(err)
		}
	})
}

func TestAbsentUserIsSampledLessOften(t *testing.T) {
	for user, want := range map[string]int{"": 60, "alice": 35} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*awayAfter-time.Second)
			defer cancel()
			samples := 0
			New(Config{}).newViewer(user, nil, nil).keepSampling(ctx, func() time.Duration {
				samples++
				return DefaultSampleInterval
			})
			if samples != want {
				t.Errorf("user %q: %d samples, want %d", user, samples, want)
			}
		})
	}
}
