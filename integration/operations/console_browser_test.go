//go:build integration

package operations

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/pagetest"
)

// chromiumFlags start a browser that can resolve only localhost.
func (s *site) chromiumFlags() []string {
	return []string{
		"--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost", "--user-data-dir=" + s.profile(), "--hide-scrollbars",
	}
}

// chromium loads a page, and returns its DOM.
func (s *site) chromium(path string, flags ...string) string {
	s.T.Helper()
	var messages bytes.Buffer
	flags = slices.Concat(flags, s.chromiumFlags(), []string{"--enable-logging=stderr", "--window-size=1280,900", "--dump-dom", s.URL + path})
	cmd := exec.CommandContext(s.Within(), harness.Need(s.T, "chromium", "apt-get install chromium"), flags...)
	cmd.Stderr = &messages
	dom, err := cmd.Output()
	if err != nil {
		s.T.Fatalf("chromium %s: %v\n%s", path, err, &messages)
	}
	// A violation of the content security policy is a console message.
	if line := regexp.MustCompile(`.*:CONSOLE.*`).Find(messages.Bytes()); line != nil {
		s.T.Errorf("%s: %s", path, line)
	}
	return string(dom)
}

// profile is not a TempDir, whose removal fails the test if a helper process of the browser is still writing.
func (s *site) profile() string {
	dir, err := os.MkdirTemp("", "klamm-chromium")
	check.NoError(s.T, err)
	s.T.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

const markup = `"'><img id=injected src=x><script>document.title='injected'</script>`

// The gate loads the pages with the most text from clients in Chromium, and checks the HTML of the others.
func TestPagesInChromium(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	w := n.World()
	w.CreateOn("orders", []int32{1})
	err := w.Client.ProduceSync(w.Within(),
		&kgo.Record{Topic: "orders", Key: []byte(markup), Value: []byte(markup), Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}},
		&kgo.Record{Topic: "orders", Key: []byte{0xff, 0xfe, 0}, Value: []byte("\x1b[2J \u202eright to left")},
		&kgo.Record{Topic: "orders", Key: []byte{}, Value: bytes.Repeat([]byte("long"), 100_000)},
	).FirstErr()
	check.NoError(t, err)
	w.NewClient(kgo.ConsumerGroup(markup), kgo.ClientID(markup), kgo.ConsumeTopics("orders")).PollFetches(w.Within())
	harness.MustRun(t, "config", "set", "-b", n.Address, "groups/"+markup, "consumer.session.timeout.ms=50000")
	s := startConsole(w)
	escaped := url.QueryEscape(markup)
	s.AwaitText("/state?view=settings&q=groups", "50000")
	s.Await("a chart", func() bool {
		_, page := s.Get("/group?id=" + escaped)
		return strings.Contains(page, `class="line"`)
	})

	shots := os.Getenv("KLAMM_SCREENSHOTS")
	for i, page := range []struct {
		path  string
		texts []string
	}{
		{"/records?name=orders&value=text", []string{"Key " + markup + " Value " + markup + " Headers " + markup + " : " + markup, "hex fffe00", `\u001b[2J \u202eright`, "shortened from 400,000 bytes"}},
		{"/timeline", []string{"config groups/" + markup + " changed"}},
		{"/group?view=members&id=" + escaped, []string{"Groups / " + markup, "– " + markup}},
		{"/group?view=rebalances&id=" + escaped, []string{"client " + markup}},
		{"/group?id=" + escaped, []string{"orders-0"}},
		{"/search?name=orders&q=" + escaped, []string{"Showing 1,", markup}},
		{"/record?name=orders&partition=0&offset=0", []string{"Download " + markup, markup + " " + markup}},
		{"/topic?name=orders&view=groups", []string{markup}},
		{"/topic?name=orders&view=producers", []string{"Last sequence"}},
		{"/topic?name=orders&view=configs", []string{"cleanup.policy"}},
		{"/brokers", []string{"Broker 1"}},
		{"/broker?id=1", []string{"orders-0 leader"}},
		{"/acls", []string{"no authorizer"}},
		{"/groups", []string{markup}},
		{"/", []string{"Healthy"}},
		{"/topics?q=" + escaped, []string{"Nothing to show"}},
		{"/topics", []string{"orders in sync"}},
		{"/topic?name=orders", []string{"Retained offsets 3"}},
		{"/state", []string{"orders-0 in sync"}},
		{"/state?view=settings&q=groups", []string{"<img id=injected"}},
		{"/diff?from=24h&q=groups", []string{"<img id=injected"}},
		{"/explain?name=orders", []string{"orders-0 is online"}},
		{"/state?at=" + escaped, []string{"Invalid request", "<img id=injected"}},
	} {
		_, dom := s.Get(page.path)
		if shots != "" {
			s.chromium(page.path, "--screenshot="+filepath.Join(shots, fmt.Sprintf("%02d-light.png", i)))
			s.chromium(page.path, "--screenshot="+filepath.Join(shots, fmt.Sprintf("%02d-dark.png", i)), "--blink-settings=preferredColorScheme=0")
		}
		if i < 2 || harness.Soaking() {
			dom = s.chromium(page.path)
		}
		if regexp.MustCompile(`<script|<img id`).MatchString(regexp.MustCompile(`="[^"]*"`).ReplaceAllString(dom, "")) {
			t.Errorf("%s has a client's markup: %s", page.path, dom)
		}
		check.Contains(t, pagetest.Text(dom), page.texts...)
	}
}
