package console

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/klamm/klamm/admin"
)

func TestOnlyReadsForKnownHostsAreServed(t *testing.T) {
	handler := New(Config{Hosts: []string{"console.example"}}).handler()
	for _, test := range []struct {
		method, host, path string
		status             int
	}{
		{"GET", "localhost:8080", "/static/console.css", http.StatusOK},
		{"HEAD", "127.0.0.1", "/static/logo.svg", http.StatusOK},
		{"GET", "[::1]:8080", "/static/logo.svg", http.StatusOK},
		{"GET", "Console.Example:443", "/static/logo.svg", http.StatusOK},
		{"GET", "localhost", "/static/", http.StatusNotFound},
		{"GET", "localhost", "/timeline?until=tomorrow", http.StatusBadRequest},
		{"GET", "rebound.example:8080", "/topics", http.StatusMisdirectedRequest},
		{"GET", "localhost.rebound.example", "/topics", http.StatusMisdirectedRequest},
		{"GET", "127.0.0.1.rebound.example", "/topics", http.StatusMisdirectedRequest},
		{"GET", "", "/topics", http.StatusMisdirectedRequest},
		{"POST", "localhost", "/topics", http.StatusMethodNotAllowed},
		{"DELETE", "localhost", "/topic?name=orders", http.StatusMethodNotAllowed},
	} {
		r, w := httptest.NewRequest(test.method, test.path, nil), httptest.NewRecorder()
		r.Host = test.host
		handler.ServeHTTP(w, r)
		if w.Code != test.status || !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
			t.Errorf("%+v: status %d, headers %v", test, w.Code, w.Header())
		}
	}
}

func TestUnknownLagIsAGapInTheChart(t *testing.T) {
	h := lagSampler{trends: newTrends(3)}
	for i, lag := range []int64{0, 10, -1, -2, 20} {
		g := &admin.Group{Lag: max(lag, 0)}
		switch lag {
		case -1:
			h.add(time.UnixMilli(int64(i)), nil, false) // its coordinator did not respond
			continue
		case -2:
			g.Problems = []string{"a partition is offline"}
		}
		h.add(time.UnixMilli(int64(i)), []*admin.Group{g}, true)
	}
	if c, want := plot(h.trends.look(groupLag, "")), "M0.00,100.00L25.00,50.00h0M100.00,0.00h0"; c.line != want || c.top != 20 {
		t.Errorf("the line is %s up to %d, want %s up to 20", c.line, c.top, want)
	}
	if top := roundUp(math.MaxInt64 - 1); top != math.MaxInt64 {
		t.Errorf("the largest lag is rounded to %d", top)
	}
}

func TestPagesStayInRange(t *testing.T) {
	for page, want := range map[string]string{
		"": "1-50  ?page=2&q=a%26b", "-3": "1-50  ?page=2&q=a%26b", "2": "51-100 ?page=1&q=a%26b ?page=3&q=a%26b",
		"99999999999999999999": "101-101 ?page=2&q=a%26b ",
	} {
		p := paginate(query{url.Values{"page": {page}, "q": {"a&b"}}}, make([]int, 101))
		if got := fmt.Sprintf("%d-%d %s %s", p.first, p.last, p.previous, p.next); got != want {
			t.Errorf("page %q: %q, want %q", page, got, want)
		}
	}
}

func TestLongContentIsCutBetweenCharacters(t *testing.T) {
	var page strings.Builder
	err := content([]byte(strings.Repeat("€", maxValueBytes)), asAuto).Render(&page)
	if text := page.String(); err != nil || strings.Count(text, "€") != maxValueBytes/3 || !utf8.ValidString(text) || !strings.Contains(text, "shortened from 12,288 bytes") {
		t.Errorf("%v: %s", err, text)
	}
}

func TestStrictTransportSecurityIsSentOnlyAsTheHostsOwnSite(t *testing.T) {
	c := New(Config{Hosts: []string{"console.example", "kafka.localhost"}})
	for _, test := range []struct {
		site, forwardedFor string
		isSent             bool
	}{
		{"https://console.example", "", true},
		{"https://Console.Example:443", "", true},
		{"https://console.example:8443", "", false},
		{"https://console.example", "192.0.2.1", false},
		{"http://console.example", "", false},
		{"https://other.example", "", false},
		{"https://localhost", "", false},
		{"https://kafka.localhost", "", false},
		{"https://192.0.2.1", "", false},
		{"https://[::1]", "", false},
	} {
		r := httptest.NewRequest(http.MethodGet, test.site+"/static/logo.svg", nil)
		r.Header.Set("X-Forwarded-For", test.forwardedFor)
		if got := respond(c, r).Header().Get("Strict-Transport-Security"); got != choose(test.isSent, "max-age=31536000", "") {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
