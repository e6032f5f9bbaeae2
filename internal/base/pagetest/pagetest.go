// Package pagetest lets tests read the console's pages and send its forms.
package pagetest

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	// patience only ends a test that hangs.
	patience     = 3 * time.Minute
	pollInterval = 20 * time.Millisecond
)

var (
	tags = regexp.MustCompile(`<[^>]*>`)
	// withinWords matches the tags that let names break and that colour JSON.
	withinWords = regexp.MustCompile(`<wbr>|</?i\b[^>]*>`)
	hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)
)

// Text returns the words of a page, separated by single spaces.
func Text(page string) string {
	plain := tags.ReplaceAllString(withinWords.ReplaceAllString(page, ""), " ")
	return strings.Join(strings.Fields(html.UnescapeString(plain)), " ")
}

// HiddenFields returns the hidden fields of a page's forms.
func HiddenFields(page string) url.Values {
	form := url.Values{}
	for _, m := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	return form
}

// Site is a running console, as one browser sees it.
type Site struct {
	URL    string
	Client *http.Client
	t      *testing.T
}

// New returns the console at a URL without a final slash.
func New(t *testing.T, url string) *Site {
	cookies, _ := cookiejar.New(nil) // it cannot fail
	return &Site{URL: url, Client: &http.Client{Timeout: patience, Jar: cookies}, t: t}
}

// LogIn sends the login form, and checks the next page as Shows does.
func (s *Site) LogIn(user, password string, status int, texts ...string) string {
	s.t.Helper()
	return s.Post("/login", "", url.Values{"user": {user}, "password": {password}}.Encode(), status, texts...)
}

// Get returns a page without checking it.
func (s *Site) Get(path string) (status int, page string) {
	s.t.Helper()
	return s.read(s.Client.Get(s.URL + path))
}

// Shows checks a page's status and text, and returns the page. A text that starts with ! must be absent.
func (s *Site) Shows(path string, status int, texts ...string) string {
	s.t.Helper()
	got, page := s.Get(path)
	s.check(path, page, got, status, texts)
	return page
}

// Post sends the form of a page with further fields. It checks the next page as Shows does, and returns it.
func (s *Site) Post(path, page, fields string, status int, texts ...string) string {
	s.t.Helper()
	form := strings.NewReader(HiddenFields(page).Encode() + "&" + fields)
	got, next := s.read(s.Client.Post(s.URL+path, "application/x-www-form-urlencoded", form))
	s.check(path+" with "+fields, next, got, status, texts)
	return next
}

// AwaitText waits until a page has a text, and returns the page.
func (s *Site) AwaitText(path, text string) string {
	s.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(pollInterval) {
		_, page := s.Get(path)
		if strings.Contains(Text(page), text) {
			return page
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s does not show %q after %v: %.3000s", path, text, patience, Text(page))
		}
	}
}

// Link returns the target of the first link with a text.
func (s *Site) Link(page, text string) string {
	s.t.Helper()
	m := regexp.MustCompile(`href="([^"]*)"[^>]*>` + regexp.QuoteMeta(text) + `<`).FindStringSubmatch(page)
	if m == nil {
		s.t.Fatalf("no link %q in %.3000s", text, Text(page))
	}
	return html.UnescapeString(m[1])
}

func (s *Site) read(resp *http.Response, err error) (status int, page string) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func (s *Site) check(request, page string, status, wantStatus int, texts []string) {
	s.t.Helper()
	words := Text(page)
	if status != wantStatus {
		s.t.Errorf("%s: status %d, want %d: %.3000s", request, status, wantStatus, words)
	}
	for _, text := range texts {
		wanted, absent := strings.CutPrefix(text, "!")
		if strings.Contains(words, wanted) == absent {
			s.t.Errorf("%s: expected %q: %.3000s", request, text, words)
		}
	}
}
