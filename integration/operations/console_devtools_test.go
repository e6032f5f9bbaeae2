//go:build integration

package operations

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// browser is a tab of Chromium, which it drives with the DevTools protocol over a pipe.
type browser struct {
	*site
	commands, replies *os.File
	reader            *bufio.Reader
	session           string
	sent              int
	loads             int // of pages so far
}

type params map[string]any

func (s *site) browse() *browser {
	s.T.Helper()
	theirCommands, commands, err := os.Pipe()
	check.NoError(s.T, err)
	replies, theirReplies, err := os.Pipe()
	check.NoError(s.T, err)
	cmd := exec.Command(harness.Need(s.T, "chromium", "apt-get install chromium"), append(s.chromiumFlags(), "--remote-debugging-pipe")...)
	cmd.ExtraFiles = []*os.File{theirCommands, theirReplies}
	check.NoError(s.T, cmd.Start())
	_, _ = theirCommands.Close(), theirReplies.Close()
	s.T.Cleanup(func() {
		_, _ = commands.Close(), replies.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the signal
	})
	b := &browser{site: s, commands: commands, replies: replies, reader: bufio.NewReader(replies)}
	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", params{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", params{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	b.Await("the empty tab", func() bool { return b.evaluate("document.readyState") == "complete" })
	b.call("Page.enable", params{}, new(struct{}))
	b.call("Log.enable", params{}, new(struct{}))
	return b
}

type devToolsMessage struct {
	ID            int
	Method        string
	Result, Error json.RawMessage
	Params        struct{ Entry struct{ Source, Text string } }
}

func (b *browser) receive() (m devToolsMessage) {
	b.T.Helper()
	check.NoError(b.T, b.replies.SetReadDeadline(time.Now().Add(b.Patience)))
	text, err := b.reader.ReadBytes(0)
	check.NoError(b.T, err)
	check.NoError(b.T, json.Unmarshal(text[:len(text)-1], &m))
	if m.Method == "Page.loadEventFired" {
		b.loads++
	}
	if strings.Contains(m.Params.Entry.Text, "Content Security Policy") {
		b.T.Errorf("the page violates its policy: %s", m.Params.Entry.Text)
	}
	return m
}

func (b *browser) call(method string, p params, result any) {
	b.T.Helper()
	b.sent++
	command := params{"id": b.sent, "method": method, "params": p}
	if b.session != "" {
		command["sessionId"] = b.session
	}
	text, err := json.Marshal(command)
	check.NoError(b.T, err)
	_, err = b.commands.Write(append(text, 0))
	check.NoError(b.T, err)
	m := b.receive()
	for m.ID != b.sent {
		m = b.receive()
	}
	if m.Error != nil {
		b.T.Fatalf("%s: %s", method, m.Error)
	}
	check.NoError(b.T, json.Unmarshal(m.Result, result))
}

// evaluate returns the value of a script as text. The page's policy does not apply to it.
func (b *browser) evaluate(script string) string {
	b.T.Helper()
	var r struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", params{"expression": script, "returnByValue": true}, &r)
	if r.ExceptionDetails != nil {
		b.T.Fatalf("%s: %s", script, r.ExceptionDetails)
	}
	var text string
	if json.Unmarshal(r.Result.Value, &text) != nil {
		return string(r.Result.Value)
	}
	return text
}

// load runs a script that leads to another page, and returns the visible text of that.
func (b *browser) load(script string) string {
	b.T.Helper()
	before := b.loads
	b.evaluate(script)
	for b.loads == before {
		b.receive()
	}
	return b.text()
}

func (b *browser) text() string {
	b.T.Helper()
	return strings.Join(strings.Fields(b.evaluate("document.body.innerText")), " ")
}

func quoteJS(text string) string {
	quoted, _ := json.Marshal(text) // a string always has a JSON form
	return string(quoted)
}

func (b *browser) open(url string) string {
	b.T.Helper()
	return b.load("setTimeout(() => location.assign(" + quoteJS(url) + "))")
}

// click follows the link or presses the button with a label.
func (b *browser) click(label string) string {
	b.T.Helper()
	return b.load(`{ const e = [...document.querySelectorAll("a, button")].find(e => e.innerText == ` + quoteJS(label) + `); setTimeout(e.click.bind(e)) }`)
}

// fill takes pairs of a field's name and its value.
func (b *browser) fill(pairs ...string) {
	b.T.Helper()
	for i := 0; i < len(pairs); i += 2 {
		b.evaluate("document.querySelector('[name=" + pairs[i] + "]').value = " + quoteJS(pairs[i+1]))
	}
}

func (b *browser) resize(width, height int) {
	b.T.Helper()
	b.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, new(struct{}))
}

func (b *browser) screenshot(path string) {
	b.T.Helper()
	var shot struct{ Data []byte }
	b.call("Page.captureScreenshot", params{"captureBeyondViewport": true}, &shot)
	check.NoError(b.T, os.WriteFile(path, shot.Data, 0o644))
}
