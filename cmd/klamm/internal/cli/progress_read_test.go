package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/termsafe"
)

// screen is a terminal that knows carriage returns and line feeds.
type screen struct {
	finished string
	line     []byte
	column   int
}

func (s *screen) Write(p []byte) (int, error) {
	for _, b := range p {
		switch {
		case b == '\r':
			s.column = 0
		case b == '\n':
			s.finished, s.line, s.column = s.String()+"\n", nil, 0
		case s.column < len(s.line):
			s.line[s.column] = b
			s.column++
		default:
			s.line, s.column = append(s.line, b), s.column+1
		}
	}
	return len(p), nil
}

func (s *screen) String() string { return s.finished + strings.TrimRight(string(s.line), " ") }

func TestProgressLeavesPrintedRecordsIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		terminal := new(screen)
		d := &ReadDisplay{bar: ProgressBar{Out: terminal}, columns: func() int { return 50 }}
		out := sharedTerminal{d, terminal}
		expectAfter := func(pause time.Duration, want string) {
			t.Helper()
			time.Sleep(pause)
			synctest.Wait()
			d.mu.Lock()
			defer d.mu.Unlock()
			if got := terminal.String(); got != want {
				t.Errorf("the terminal shows %q, want %q", got, want)
			}
		}
		stop := d.Show(func() (string, int64, int64) { return "orders-with-a-long-name-0", 1, 4 })
		expectAfter(quietTime/2, "")
		expectAfter(time.Second, "[#####               ]  25.0% 1s, reading orders-")
		fmt.Fprint(out, "first\nsec")
		expectAfter(time.Second, "first\nsec")
		fmt.Fprint(out, "ond\n")
		expectAfter(quietTime/2, "first\nsecond\n")
		expectAfter(time.Second, "first\nsecond\n[#####               ]  25.0% 3s, reading orders-")
		stop()
		expectAfter(0, "first\nsecond\n")
	})
}

func TestFileGetsNoProgress(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := new(cobra.Command)
	cmd.SetOut(file)
	cmd.SetErr(file)
	d := NewReadDisplay(cmd)
	if d.Show(nil)(); d != nil {
		t.Error("progress would be written to a file")
	}
}

// The prompt for a password needs the terminal's file.
func TestTerminalIsFoundBehindTheProgress(t *testing.T) {
	if f, ok := fileOf(termsafe.NewWriter(sharedTerminal{new(ReadDisplay), os.Stderr})); !ok || f != os.Stderr {
		t.Errorf("got %v, want standard error", f)
	}
}
