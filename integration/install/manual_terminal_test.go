//go:build integration

package install

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/linux"
)

// answer is what the reader types at every prompt: to confirm a plan, and as each new password.
const answer = "y"

// terminal is a reader's shell in an empty directory, with klamm on its PATH.
type terminal struct {
	t        *testing.T
	dir      string
	scratch  string // for the files of the test itself
	count    int    // of the scripts so far
	input    io.Writer
	statuses *bufio.Scanner
}

// openTerminal starts the shell, behind the words of a command that runs it if there are any.
func openTerminal(t *testing.T, runner ...string) *terminal {
	t.Helper()
	term := &terminal{t: t, dir: t.TempDir(), scratch: t.TempDir()}
	words := append(runner, "bash")
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.SysProcAttr = term.dir, linux.Child()
	cmd.SysProcAttr.Setpgid = true
	cmd.Env = append(cmd.Environ(), "XDG_DATA_HOME="+t.TempDir(), "XDG_CONFIG_HOME="+t.TempDir(), "WORK="+term.scratch)
	input, err := cmd.StdinPipe()
	check.NoError(t, err)
	output, err := cmd.StdoutPipe()
	check.NoError(t, err)
	check.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it fails if everything has ended
		_ = cmd.Wait()                                      // it reports the signal
	})
	term.input, term.statuses = input, bufio.NewScanner(output)
	term.run(fmt.Sprintf(`mkdir "$WORK/bin"; ln -s %q "$WORK/bin/klamm"; PATH=$WORK/bin:$PATH`, harness.Binary(t)))
	return term
}

// try types a script. It returns what the script has printed, and whether all its commands have succeeded.
func (term *terminal) try(script string) (output string, ok bool) {
	term.t.Helper()
	term.count++
	file := filepath.Join(term.scratch, fmt.Sprint("output", term.count))
	_, err := fmt.Fprintf(term.input, "failed=0; trap failed=1 ERR\n{ %s\n} < <(yes %s) >%q 2>&1\necho $((failed || $?))\n", script, answer, file)
	if err != nil || !term.statuses.Scan() {
		term.t.Fatalf("the shell has ended at: %s", script)
	}
	// The shell reports a job that was killed at some later command.
	output = regexp.MustCompile(`(?m)^bash: line \d+: +\d+ Killed .*\n`).ReplaceAllString(string(check.ReadFile(term.t, file)), "")
	term.t.Logf("$ %s\n%s", script, check.Clip(output))
	return output, term.statuses.Text() == "0"
}

// run types a script that must succeed, and print the parts.
func (term *terminal) run(script string, parts ...string) string {
	term.t.Helper()
	output, ok := term.try(script)
	if !ok {
		term.t.Fatalf("a command has failed:\n%s\n%s", script, output)
	}
	check.ContainsWords(term.t, output, parts...)
	return output
}

// await repeats a command until it prints a text.
func (term *terminal) await(command, text string) {
	term.t.Helper()
	check.Eventually(term.t, patience, command+" prints "+text, func() bool {
		output, _ := term.try("sleep 0.5; " + command)
		return strings.Contains(output, text)
	})
}

// follow does a step, and compares the output with the page's.
func (term *terminal) follow(s step) string {
	term.t.Helper()
	if !s.checked {
		return term.run(s.script)
	}
	// A reader types more slowly than the cluster notices a failure, so a question may be repeated.
	isQuestion := slices.ContainsFunc([]string{"klamm cluster health", "klamm metadata", "klamm topic describe", "klamm group describe", "klamm mirror status"},
		func(command string) bool { return strings.HasPrefix(s.script, command) })
	showsFailure := slices.ContainsFunc(s.output, regexp.MustCompile(`^(problem|DENIED):`).MatchString)
	var output string
	var matches bool
	check.Poll(term.t, 30*time.Second, 200*time.Millisecond, func() bool {
		var ok bool
		output, ok = term.try(s.script)
		// A terminal would echo the end of the answer's line.
		printed := strings.Split(strings.ReplaceAll(output, "[y/N] ", "[y/N]\n"), "\n")
		matches = ok != showsFailure && resembles(printed[:len(printed)-1], s.output)
		return matches || !isQuestion
	})
	if !matches {
		term.t.Fatalf("%s has ended with the wrong status, or printed:\n%s\nThe page shows:\n%s", s.script, output, strings.Join(s.output, "\n"))
	}
	return output
}
