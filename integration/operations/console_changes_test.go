//go:build integration

package operations

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// formOf returns the hidden fields of a page.
func formOf(page string) url.Values {
	form := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	return form
}

// post sends the form of a page with further fields, checks the page that follows, and returns it.
func (s *site) post(path, page, fields string, status int, texts ...string) string {
	s.T.Helper()
	req, err := http.NewRequestWithContext(s.Within(), http.MethodPost, s.url+path, strings.NewReader(formOf(page).Encode()+"&"+fields))
	check.NoError(s.T, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(req)
	check.NoError(s.T, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	check.NoError(s.T, err)
	if resp.StatusCode != status {
		s.T.Errorf("%s with %s: status %d, want %d: %s", path, fields, resp.StatusCode, status, textOf(string(body)))
	}
	check.Contains(s.T, textOf(string(body)), texts...)
	return string(body)
}

func TestConsoleAppliesWhatWasConfirmed(t *testing.T) {
	t.Parallel()
	w := harness.Start(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0", "num.partitions=2").World()
	s := startConsole(w, "--allow-changes")

	form := s.shows("/new-topic", http.StatusOK)
	for fields, problem := range map[string]string{"name=a+b": "a name has up to", "name=a&replicas=3": "eplication factor", "name=a&configs=retention=1": "retention"} {
		s.post("/new-topic", form, fields, http.StatusUnprocessableEntity, problem, "Review")
	}
	s.post("/new-topic", form, "name=brief&configs=retention.ms=7", http.StatusOK, "retention.ms is 7")
	s.post("/new-topic", form, "name=week&configs=retention.ms=7d", http.StatusOK, "retention.ms=604800000 (7d)")
	s.post("/new-topic", form, "name=strict&configs=min.insync.replicas=5", http.StatusOK, "min.insync.replicas is 5")
	review := s.post("/new-topic", form, "name=prices&configs=cleanup.policy=compact", http.StatusOK, "Partitions 2 Replication factor 1 Configs cleanup.policy=compact")
	s.shows("/topic?name=prices", http.StatusNotFound)
	s.post("/confirm", review, "name=other", http.StatusOK, "Created the topic prices")
	s.shows("/topic?name=prices", http.StatusOK, "Partitions 2", "cleanup.policy=compact")
	s.post("/new-topic", form, "name=prices", http.StatusUnprocessableEntity, "already exists")
	s.post("/send", s.shows("/send?name=prices", http.StatusOK), "value=1", http.StatusUnprocessableEntity, "needs a key")

	w.CreateOn("orders", []int32{1})
	form = s.shows("/send?name=orders", http.StatusOK)
	s.post("/send", form, "partition=1", http.StatusUnprocessableEntity, "has no partition")
	review = s.post("/send", form, "key=k&value={broken&headers=a=b", http.StatusOK, "not valid JSON", "Key k Value {broken Headers a=b")
	for range 3 {
		s.post("/confirm", review, "", http.StatusOK, "Sent the record")
	}
	s.shows("/search?name=orders", http.StatusOK, "Showing 1,", "Key k Value {broken Headers a : b")

	w.Produce("orders", "b", "c")
	w.Commit("billing", "orders", 1)
	s.shows("/send?name=__consumer_offsets", http.StatusBadRequest, "internal topic")
	form = s.shows("/reset?id=billing", http.StatusOK)
	s.post("/reset", form, "to=soon", http.StatusUnprocessableEntity, "is not a position")
	s.post("/reset", form, "to=99&topic=orders&partitions=0,0", http.StatusOK, "Partitions 1", "orders-0 1 3 skips 2 limited to the log")
	review = s.post("/reset", form, "to=end", http.StatusOK, "orders-0 1 3 skips 2")
	w.Produce("orders", "d")
	s.post("/confirm", review, "", http.StatusOK, "Done")
	s.shows("/group?id=billing", http.StatusOK, "orders-0 – 3 4 1")

	commands := newShell(w)
	commands.expect(0, "topic create again -p 1")
	commands.typing("a\n").expect(0, "topic produce again")
	review = s.post("/reset", form, "to=end&topic=again", http.StatusOK, "again-0")
	commands.expect(0, "topic delete again --yes")
	commands.expect(0, "topic create again -p 1")
	s.post("/confirm", review, "", http.StatusBadGateway, "has been deleted and created again")

	review = s.post("/reset", form, "to=start", http.StatusOK, "orders-0 3 0 reads 3 again")
	w.Commit("billing", "orders", 4)
	s.post("/confirm", review, "", http.StatusConflict, "from 3 to 4 since the review")
	review = s.post("/reset", form, "to=start", http.StatusOK)
	w.NewClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	s.awaitText("/group?id=billing", "Stable")
	s.post("/confirm", review, "", http.StatusBadGateway, "stop the group's members")
	s.post("/reset", form, "to=start", http.StatusUnprocessableEntity, "stop the group's members")
	s.shows("/group?id=billing", http.StatusOK, " 4 4 0")

	for _, flags := range [][]string{nil, {"--allow-changes", "--allow-remote"}} {
		readOnly := startConsole(w, flags...)
		readOnly.shows("/topics", http.StatusOK, "Read-only", "!New topic")
		readOnly.shows("/new-topic", http.StatusForbidden, "The console is read-only")
		readOnly.post("/new-topic", "", "name=more", http.StatusMethodNotAllowed)
	}
}

func TestFormFromAnotherOriginChangesNothingInChromium(t *testing.T) {
	t.Parallel()
	s := startSite(&harness.World{T: t, Patience: 3 * time.Minute, Pause: 10 * time.Millisecond}, "server", "--dev", "--data", t.TempDir(), "--listen", "localhost:0", "--console", "localhost:0")
	b := s.browse()
	b.open(s.url + "/topics")
	b.click("New topic")
	b.fill("name", "greetings")
	check.Contains(t, b.click("Review"), "Create the topic greetings?")
	review := b.evaluate("location.href")

	// The other site even has the token and the proposal, which it could not really read.
	fields := formOf(b.evaluate("document.body.innerHTML"))
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Referrer-Policy", r.URL.Query().Get("policy"))
		fmt.Fprintf(w, `<!doctype html><form method=post action="%s/confirm"><input name=token value=%s><input name=change value=%s><button>Send</button></form>`,
			s.url, fields.Get("token"), fields.Get("change"))
	}))
	defer other.Close()
	for _, policy := range []string{"origin", "no-referrer"} {
		b.open(strings.Replace(other.URL, "127.0.0.1", "localhost", 1) + "/?policy=" + policy)
		check.Contains(t, b.click("Send"), "Nothing was changed", "another site")
	}
	s.shows("/topic?name=greetings", http.StatusNotFound)

	b.open(review)
	check.Contains(t, b.click("Create the topic"), "Created the topic greetings")
	b.click("Send a record")
	b.fill("value", "hello\nwörld")
	b.click("Review")
	b.click("Send the record")
	check.Contains(t, b.click("Show the records"), "Showing 1,")
	if _, value := s.get("/download?name=greetings&partition=0&offset=0&part=value"); value != "hello\nwörld" {
		t.Errorf("the record has the value %q", value)
	}
}
