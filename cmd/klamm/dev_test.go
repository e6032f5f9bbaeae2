package main

import (
	"bufio"
	"context"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/rs/zerolog"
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
