package check

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Blocks returns the code blocks of a Markdown text that are in a language.
func Blocks(markdown, language string) (blocks []string) {
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(markdown, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// Section returns the text under a second-level heading of the page at a path.
func Section(t testing.TB, page, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(string(ReadFile(t, page)), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// Rows returns the cells of the only table in a Markdown text, without its header.
func Rows(markdown string) (rows [][]string) {
	_, body, _ := strings.Cut(markdown, "---|\n")
	for _, match := range regexp.MustCompile(`(?m)^\| (.*) \|$`).FindAllStringSubmatch(body, -1) {
		rows = append(rows, strings.Split(match[1], " | "))
	}
	return rows
}

// Script runs the commands of a page with bash, until one fails. It then kills what they have left
// running. The outputs are separate, so that a node's log does not split the lines of a command.
func Script(t testing.TB, dir string, env []string, script string) (stdout, stderr string, _ error) {
	var out, log strings.Builder
	cmd := Command(t, "bash", "-ec", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(cmd.Environ(), env...), &out, &log
	cmd.WaitDelay, cmd.SysProcAttr = time.Second, &syscall.SysProcAttr{Setpgid: true}
	err := cmd.Run()
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
	}
	return out.String(), log.String(), err
}
