package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kgo"
)

// devNode is klamm server --dev in this process.
type devNode struct {
	address  string
	greeting string
	// stop ends the node, and returns its log.
	stop func() string
}

// startDev returns once the node has greeted.
func startDev(t *testing.T, dir string, args ...string) devNode {
	t.Helper()
	level := zerolog.GlobalLevel()
	t.Cleanup(func() { zerolog.SetGlobalLevel(level) })
	ctx, cancel := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	var log strings.Builder
	ended := make(chan int, 1)
	go func() {
		defer out.Close()
		ended <- run(ctx, append([]string{"server", "--dev", "--listen", "localhost:0", "--data", dir}, args...), out, zerolog.SyncWriter(&log))
	}()
	n := devNode{stop: sync.OnceValue(func() string {
		cancel()
		_, _ = io.Copy(io.Discard, printed) // it ends with the node
		if code := <-ended; code != 0 {
			t.Errorf("the node ended with %d:\n%s", code, &log)
		}
		return log.String()
	})}
	t.Cleanup(func() { n.stop() })
	for lines := bufio.NewScanner(printed); lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C"); {
		n.greeting += lines.Text() + "\n"
	}
	found := regexp.MustCompile(`bootstrap\.servers=(\S+)\)`).FindStringSubmatch(n.greeting)
	if found == nil {
		t.Fatalf("no address in %q", n.greeting)
	}
	n.address = found[1]
	return n
}

// refusedStart runs a command that must not start a node, and stops one that starts anyway.
func refusedStart(t *testing.T, command string) (code int, stderr string) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var errs strings.Builder
	code = run(ctx, strings.Fields(command), io.Discard, zerolog.SyncWriter(&errs))
	return code, errs.String()
}

// expect runs a command against the node, and checks its exit code and parts of its output.
func (n devNode) expect(t *testing.T, wantCode int, command string, parts ...string) {
	t.Helper()
	code, out, errs := klamm(append(strings.Fields(command), "-b", n.address)...)
	text := strings.Join(strings.Fields(out+errs), " ")
	if code != wantCode {
		t.Errorf("klamm %s ended with %d, want %d: %s", command, code, wantCode, text)
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("klamm %s did not print %q: %s", command, part, text)
		}
	}
}

func TestDevelopmentNodeLogsOnlyWarningsByDefault(t *testing.T) {
	dir := t.TempDir()
	n := startDev(t, dir, "--override", "num.partition=3")
	n.expect(t, 0, "topic create greetings")
	// A machine that is short of space adds a warning of its own.
	if log := n.stop(); strings.Count(log, "\n") != strings.Count(log, `"level":"warn"`) || !strings.Contains(log, "num.partition") {
		t.Errorf("want only warnings, with that about the key, got:\n%s", log)
	}
	if log := startDev(t, dir, "--log-level", "info").stop(); !strings.Contains(log, "accepts connections") {
		t.Errorf("--log-level info does not give the log:\n%s", log)
	}
}

func TestDevelopmentNodeAsksForItsRemoteDir(t *testing.T) {
	dir := t.TempDir()
	n := startDev(t, dir, "--remote-dir", t.TempDir())
	n.expect(t, 0, "topic create tiered -c remote.storage.enable=true")
	n.stop()
	code, errs := refusedStart(t, "server --dev --listen localhost:0 --data "+dir)
	if code != 1 || !strings.Contains(errs, "--remote-dir") || strings.Contains(errs, "newer version") {
		t.Errorf("got %d and %q, want 1 and the name of the flag", code, errs)
	}
}

func TestDevelopmentConsoleDecodesWithARegistry(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"schema": "{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"quantity\",\"type\":\"int\"}]}"}`)
	}))
	defer registry.Close()
	n := startDev(t, t.TempDir(), "--console", "localhost:0", "--schema-registry", registry.URL, "--create-topic", "orders")
	producer, err := kgo.NewClient(kgo.SeedBrokers(n.address))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, 1, 14}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	resp, err := http.Get(regexp.MustCompile(`http://\S+`).FindString(n.greeting) + "/records?name=orders")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(page), "quantity") {
		t.Errorf("the record is not decoded: %v\n%s", err, page)
	}
	for args, want := range map[string]string{
		"--schema-registry " + registry.URL:               "--schema-registry requires --dev and --console",
		"--console localhost:0 --schema-registry nowhere": "--schema-registry",
	} {
		code, errs := refusedStart(t, "server --dev --listen localhost:0 --data "+t.TempDir()+" "+args)
		if code != 2 || !strings.Contains(errs, want) {
			t.Errorf("%s: got %d and %q, want 2 and %q", args, code, errs, want)
		}
	}
}
