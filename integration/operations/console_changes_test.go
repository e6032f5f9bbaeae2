//go:build integration

package operations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/pagetest"
)

func TestFlagsDecideWhetherTheConsoleIsReadOnly(t *testing.T) {
	t.Parallel()
	w := harness.Start(t).World()
	startConsole(w, "--allow-changes").Shows("/new-topic", http.StatusOK)
	for _, flags := range [][]string{nil, {"--allow-changes", "--allow-remote"}} {
		readOnly := startConsole(w, flags...)
		readOnly.Shows("/topics", http.StatusOK, "Read-only", "!New topic")
		readOnly.Shows("/new-topic", http.StatusForbidden, "The console is read-only")
		readOnly.Post("/new-topic", "", "name=more", http.StatusMethodNotAllowed)
	}
}

func TestFormFromAnotherOriginChangesNothingInChromium(t *testing.T) {
	t.Parallel()
	s := startSite(&harness.World{T: t, Patience: 3 * time.Minute, Pause: 10 * time.Millisecond}, "server", "--dev", "--data", t.TempDir(), "--listen", "localhost:0", "--console", "localhost:0")
	b := s.browse()
	b.open(s.URL + "/topics")
	b.click("New topic")
	b.fill("name", "greetings")
	check.Contains(t, b.click("Review"), "Create the topic greetings?")
	review := b.evaluate("location.href")

	// The other site even has the token and the proposal, which it could not really read.
	fields := pagetest.HiddenFields(b.evaluate("document.body.innerHTML"))
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Referrer-Policy", r.URL.Query().Get("policy"))
		fmt.Fprintf(w, `<!doctype html><form method=post action="%s/confirm"><input name=token value=%s><input name=change value=%s><button>Send</button></form>`,
			s.URL, fields.Get("token"), fields.Get("change"))
	}))
	defer other.Close()
	for _, policy := range []string{"origin", "no-referrer"} {
		b.open(strings.Replace(other.URL, "127.0.0.1", "localhost", 1) + "/?policy=" + policy)
		check.Contains(t, b.click("Send"), "Nothing was changed", "another site")
	}
	s.Shows("/topic?name=greetings", http.StatusNotFound)

	b.open(review)
	check.Contains(t, b.click("Create the topic"), "Created the topic greetings")
	b.click("Send a record")
	b.fill("value", "hello\nwörld")
	b.click("Review")
	b.click("Send the record")
	check.Contains(t, b.click("Show the records"), "Showing 1,")
	if _, value := s.Get("/download?name=greetings&partition=0&offset=0&part=value"); value != "hello\nwörld" {
		t.Errorf("the record has the value %q", value)
	}
}
