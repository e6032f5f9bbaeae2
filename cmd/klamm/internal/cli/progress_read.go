package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/klamm/klamm/internal/base/termsafe"
)

const (
	// quietTime is how long a terminal must have had no output before progress appears. Short reads show none.
	quietTime      = 500 * time.Millisecond
	redrawInterval = 200 * time.Millisecond
)

// ReadDisplay shows the progress of a long read on a terminal, while the command prints nothing else there.
// A nil ReadDisplay shows nothing.
type ReadDisplay struct {
	columns func() int

	mu      sync.Mutex
	bar     ProgressBar
	written time.Time // of the latest other output
	midLine bool      // that output has not ended its line, which the bar would overwrite
}

// NewReadDisplay replaces the command's writers with ones that erase the progress before they write, so
// call it before anything keeps a writer. It returns nil unless standard error is a terminal. It also does
// if standard output is a pipe, because the program that reads it may write to the same terminal.
func NewReadDisplay(cmd *cobra.Command) *ReadDisplay {
	stdout := cmd.OutOrStdout()
	terminal, ok := fileOf(cmd.ErrOrStderr())
	if !ok || !term.IsTerminal(int(terminal.Fd())) || (!IsTerminal(stdout) && !isRegularFile(stdout)) {
		return nil
	}
	d := &ReadDisplay{bar: ProgressBar{Out: terminal}, columns: func() int { return columnsOf(terminal) }}
	cmd.SetErr(termsafe.NewWriter(sharedTerminal{d, terminal}))
	if f, ok := fileOf(stdout); ok && term.IsTerminal(int(f.Fd())) { // IsTerminal would include /dev/null
		cmd.SetOut(termsafe.NewWriter(sharedTerminal{d, f}))
	}
	return d
}

func isRegularFile(out io.Writer) bool {
	f, ok := fileOf(out)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

func columnsOf(terminal *os.File) int {
	if columns, _, err := term.GetSize(int(terminal.Fd())); err == nil && columns > 0 {
		return columns
	}
	return 80
}

// Show draws what the callback reports, until the returned function is called. The callback has the results
// of admin.Client.ReadProgress. Do not ask the user anything in between.
func (d *ReadDisplay) Show(progress func() (subject string, done, total int64)) (stop func()) {
	if d == nil {
		return func() {}
	}
	began, stopped := time.Now(), make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for pause := quietTime; ; pause = redrawInterval {
			select {
			case <-stopped:
				d.draw("")
				return
			case <-time.After(pause):
				subject, done, total := progress()
				d.draw(describeRead(subject, done, total, time.Since(began)))
			}
		}
	})
	return func() {
		close(stopped)
		drawing.Wait()
	}
}

// describeRead returns "" if nothing is being read.
func describeRead(subject string, done, total int64, elapsed time.Duration) string {
	text := fmt.Sprintf("%v, reading %s", elapsed.Truncate(time.Second), termsafe.Line(subject))
	switch {
	case subject == "":
		return ""
	case total == 0:
		return text
	}
	return formatBar(20, float64(done)/float64(total), text)
}

func (d *ReadDisplay) draw(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if line == "" || d.midLine || time.Since(d.written) < quietTime {
		d.bar.Erase()
		return
	}
	// A carriage return cannot get back to the start of a line that has wrapped.
	d.bar.drawLine(line[:min(len(line), d.columns()-1)])
}

// sharedTerminal writes to the terminal on which a ReadDisplay draws.
type sharedTerminal struct {
	display *ReadDisplay
	out     io.Writer
}

func (s sharedTerminal) Write(p []byte) (int, error) {
	d := s.display
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(p) > 0 {
		d.bar.Erase()
		d.written, d.midLine = time.Now(), p[len(p)-1] != '\n'
	}
	return s.out.Write(p)
}
