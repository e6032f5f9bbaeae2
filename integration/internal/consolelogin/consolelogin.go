//go:build integration

// Package consolelogin logs in to a deployed console with curl, which can run in any namespace or container.
package consolelogin

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const patience = time.Minute

// Site is a console, and the way to it.
type Site struct {
	URL   string   // with the path prefix, and without a final slash
	Enter []string // the words that precede curl
	Flags []string // of curl
}

// Get returns the page at which the redirects end, whatever its status is. Cookies last for one call.
func (s Site) Get(t *testing.T, path string, flags ...string) (string, error) {
	t.Helper()
	curl := harness.Need(t, "curl", "apt-get install curl")
	common := []string{curl, "--silent", "--show-error", "--location", "--noproxy", "*", "--cookie", "", "--max-time", "20"}
	return check.TryOutput(t, "", slices.Concat(s.Enter, common, s.Flags, flags, []string{s.URL + path})...)
}

// Await waits until a page has a text, and returns the page.
func (s Site) Await(t *testing.T, path, text string, flags ...string) (page string) {
	t.Helper()
	var err error
	found := check.Poll(t, patience, 500*time.Millisecond, func() bool {
		page, err = s.Get(t, path, flags...)
		return strings.Contains(page, text)
	})
	if !found {
		t.Fatalf("%s%s lacks %q: %v\n%s", s.URL, path, text, err, check.Clip(page))
	}
	return page
}

// LogIn checks that the list of topics needs the user's password, and returns that list.
func (s Site) LogIn(t *testing.T, user, password string) string {
	t.Helper()
	form := "next=/topics&user=" + user + "&password=" + password
	s.Await(t, "/topics", `type="password"`)
	s.Await(t, "/login", "the password is wrong", "--data", form+"-wrong")
	return s.Await(t, "/login", "Log out", "--data", form)
}
