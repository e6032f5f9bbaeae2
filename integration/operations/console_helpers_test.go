//go:build integration

package operations

import (
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// site is a running console.
type site struct {
	*harness.World
	url string
}

// startSite runs a command that prints a console's address.
func startSite(w *harness.World, args ...string) *site {
	w.T.Helper()
	var url atomic.Pointer[string]
	p := harness.StartProcess(w.T, "console", append([]string{harness.Binary(w.T)}, args...), func(line string) {
		if _, address, ok := strings.Cut(line, " is at http://"); ok {
			url.Store(new("http://" + strings.TrimSpace(address)))
		}
	})
	w.T.Cleanup(func() { p.Terminate(time.Minute) })
	w.Await("the console's address", func() bool { return url.Load() != nil })
	return &site{w, *url.Load()}
}

func startConsole(w *harness.World, flags ...string) *site {
	w.T.Helper()
	return startSite(w, append([]string{"console", "-b", w.Bootstrap()[0], "--listen", "localhost:0", "--sample-interval", "100ms", "--timeout", "1m"}, flags...)...)
}

func (s *site) get(path string) (status int, page string) {
	s.T.Helper()
	req, err := http.NewRequestWithContext(s.Within(), http.MethodGet, s.url+path, nil)
	check.NoError(s.T, err)
	resp, err := http.DefaultClient.Do(req)
	check.NoError(s.T, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	check.NoError(s.T, err)
	return resp.StatusCode, string(body)
}

var (
	tags = regexp.MustCompile(`<[^>]*>`)
	// withinWords matches the tags that let names break and that colour JSON.
	withinWords = regexp.MustCompile(`<wbr>|</?i\b[^>]*>`)
)

// textOf returns the words of a page, separated by single spaces.
func textOf(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(withinWords.ReplaceAllString(page, ""), " "))), " ")
}

// shows checks a page's status and text, and returns the page. A text that starts with ! must be absent.
func (s *site) shows(path string, status int, texts ...string) string {
	s.T.Helper()
	got, page := s.get(path)
	if got != status {
		s.T.Errorf("%s: status %d, want %d: %.3000s", path, got, status, textOf(page))
	}
	for _, text := range texts {
		if wanted, absent := strings.CutPrefix(text, "!"); strings.Contains(textOf(page), wanted) == absent {
			s.T.Errorf("%s: expected %q: %.3000s", path, text, textOf(page))
		}
	}
	return page
}

// awaitText waits until a page has a text, and returns the page.
func (s *site) awaitText(path, text string) (page string) {
	s.T.Helper()
	s.Await(path+" to show "+text, func() bool {
		_, page = s.get(path)
		return strings.Contains(textOf(page), text)
	})
	return page
}

// link returns the target of the first link with a text.
func (s *site) link(page, text string) string {
	s.T.Helper()
	m := regexp.MustCompile(`href="([^"]*)"[^>]*>` + regexp.QuoteMeta(text) + `<`).FindStringSubmatch(page)
	if m == nil {
		s.T.Fatalf("no link %q in %.3000s", text, textOf(page))
	}
	return html.UnescapeString(m[1])
}
