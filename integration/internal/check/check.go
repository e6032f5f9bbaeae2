// Package check has the assertions of the integration tests, and the operations on files and
// commands that fail a test on an error.
package check

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/watchdog"
)

// NoError stops the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Equal fails the test if got differs from want.
func Equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// Contains fails the test for each part that is not in the text.
func Contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, Clip(text))
		}
	}
}

// ContainsWords is like Contains, but treats each run of white space in the text as one space.
func ContainsWords(t testing.TB, text string, parts ...string) {
	t.Helper()
	Contains(t, strings.Join(strings.Fields(text), " "), parts...)
}

// Clip shortens a long text for a message.
func Clip(text string) string {
	const half = 4000
	if len(text) <= 2*half {
		return text
	}
	return text[:half] + "\n…\n" + text[len(text)-half:]
}

// Poll calls ok until it returns true. It reports whether that happened within the timeout and
// before the test's deadline. To save CPU time in a long wait, the pause between two calls grows to
// 5 % of the time waited, up to 100 ms.
func Poll(t testing.TB, timeout, pause time.Duration, ok func() bool) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(watchdog.Context(t), timeout)
	defer cancel()
	for began := time.Now(); !ok(); {
		if ctx.Err() != nil {
			return false
		}
		time.Sleep(max(pause, min(time.Since(began)/20, 100*time.Millisecond)))
	}
	return true
}

// Eventually stops the test unless ok returns true within the timeout.
func Eventually(t testing.TB, timeout time.Duration, what string, ok func() bool) {
	t.Helper()
	if !Poll(t, timeout, 10*time.Millisecond, ok) {
		t.Fatalf("timed out after %v waiting for: %s", timeout, what)
	}
}

// ReadFile returns the contents of a file.
func ReadFile(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	NoError(t, err)
	return data
}

// WriteFile creates or replaces a file.
func WriteFile[T ~string | ~[]byte](t testing.TB, path string, data T) {
	t.Helper()
	NoError(t, os.WriteFile(path, []byte(data), 0o644))
}

// Glob returns the sorted paths that match a pattern.
func Glob(t testing.TB, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	NoError(t, err)
	slices.Sort(paths)
	return paths
}

// Command returns a command that is killed at the test's deadline.
func Command(t testing.TB, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(watchdog.Context(t), name, args...)
}

// TryOutput runs a command with an input, and returns its standard output. An error has both of its outputs.
func TryOutput(t testing.TB, input string, words ...string) (string, error) {
	var stderr strings.Builder
	cmd := Command(t, words[0], words[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s\n%s", Clip(strings.Join(words, " ")), err, Clip(string(out)), Clip(stderr.String()))
	}
	return string(out), err
}

// Output is TryOutput for a command that must succeed.
func Output(t testing.TB, input string, words ...string) string {
	t.Helper()
	out, err := TryOutput(t, input, words...)
	NoError(t, err)
	return out
}
