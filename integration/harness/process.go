//go:build integration

package harness

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

// Process is an external client program that prints one line for each event.
type Process struct {
	// In is its standard input.
	In io.WriteCloser
	// Stderr is the path of a file with its standard error.
	Stderr string
	PID    int

	t    *testing.T
	name string
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended and all of its output is read
	err  error         // of the process, once done
	once sync.Once     // ends it
}

// StartProcess starts a program, and calls heard on one goroutine for each line of its output. The
// program is killed when the test ends. If the test has failed, its standard error is printed.
func StartProcess(t *testing.T, name string, words []string, heard func(line string)) *Process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	check.NoError(t, err)
	defer log.Close()
	cmd := check.Command(t, words[0], words[1:]...)
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	check.NoError(t, err)
	out, err := cmd.StdoutPipe()
	check.NoError(t, err)
	check.NoError(t, cmd.Start())
	p := &Process{In: in, Stderr: log.Name(), PID: cmd.Process.Pid, t: t, name: name, cmd: cmd, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for lines := bufio.NewReader(out); ; {
			line, err := lines.ReadString('\n')
			if err != nil {
				break
			}
			heard(strings.TrimSuffix(line, "\n"))
		}
		p.err = cmd.Wait()
	}()
	t.Cleanup(func() {
		p.once.Do(func() {
			_ = cmd.Process.Kill() // fails only if it has exited
			<-p.done
		})
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("standard error of %s:\n%s", name, text[max(0, len(text)-4000):])
		}
	})
	return p
}

// End closes the program's input and waits for it to exit, which it must do without an error and
// within patience.
func (p *Process) End(patience time.Duration) {
	p.t.Helper()
	p.end(patience, func() { _ = p.In.Close() })
}

// Terminate is like End, but sends SIGTERM.
func (p *Process) Terminate(patience time.Duration) {
	p.t.Helper()
	p.end(patience, func() { _ = p.cmd.Process.Signal(syscall.SIGTERM) })
}

func (p *Process) end(patience time.Duration, ask func()) {
	p.t.Helper()
	p.once.Do(func() {
		ask()
		select {
		case <-p.done:
		case <-time.After(patience):
			p.t.Errorf("%s does not end", p.name)
			_ = p.cmd.Process.Kill()
			<-p.done
			return
		}
		if p.err != nil && p.cmd.ProcessState.ExitCode() != 128+int(syscall.SIGTERM) { // Java's exit code after a clean shutdown
			p.t.Errorf("%s ended with %v", p.name, p.err)
		}
	})
}
