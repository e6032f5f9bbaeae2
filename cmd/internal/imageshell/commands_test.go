package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func runCommand(input string, words ...string) (output string, status int) {
	var out strings.Builder
	status = run(words[0], words[1:], streams{strings.NewReader(input), &out, &out})
	return out.String(), status
}

func TestCommandsDoWhatTheModulesNeed(t *testing.T) {
	for _, c := range []struct {
		words       []string
		input, want string
		status      int
	}{
		{words: []string{"sh", "-c", `echo "$0 $1 $((1 + 2))"`, "name", "first"}, want: "name first 3\n"},
		{words: []string{"bash", "-ec", "false; echo on"}, status: 1},
		{words: []string{"sh"}, input: "list=a,b,\necho ${list%,}; exit 7", want: "a,b\n", status: 7},
		{words: []string{"awk", "{print $2}"}, input: "  0: 0000:2385 0\nshort\n", want: "0000:2385\n\n"},
		{words: []string{"cat"}, input: "no newline", want: "no newline"},
		{words: []string{"cut", "-d ", "-f1"}, input: "10.0.0.2 10.0.1.2\nalone\n", want: "10.0.0.2\nalone\n"},
		{words: []string{"grep", "-i", ":238a"}, input: "0:2385\n0:238A\n", want: "0:238A\n"},
		{words: []string{"grep", "--", "--add-scram"}, input: "exit\n", status: 1},
		{words: []string{"grep", "-qF", "a.b"}, input: "a.b\n"},
		{words: []string{"grep", "-i", ":0*384"}, input: "0:0384\n0:1384\n", want: "0:0384\n"},
		{words: []string{"grep", `(a)\|b\+c\.`}, input: "a\n(a)\nbbc.\nbcd\n", want: "(a)\nbbc.\n"},
		{words: []string{"grep", "-E", "^(a|b)+$"}, input: "ab\nabc\n", want: "ab\n"},
		{words: []string{"bash", "-leuo", "pipefail", "-c", "false | true; echo on"}, status: 1},
		{words: []string{"sleep", "0.001"}},
		{words: []string{"sleep", "0.001s"}},
		{words: []string{"grep", "-Ew", "a|b"}, input: "ab\na_1\nab a\nb-1\n", want: "ab a\nb-1\n"},
		{words: []string{"grep", "-Ex", "a|b"}, input: "ab\nb\na b\n", want: "b\n"},
		{words: []string{"seq", "2"}, want: "1\n2\n"},
		{words: []string{"seq", "0", "1"}, want: "0\n1\n"},
		{words: []string{"seq", "1", "0"}},
		{words: []string{"seq", "3", "-2", "-1"}, want: "3\n1\n-1\n"},
		{words: []string{"timeout", "0.01s", "sleep", "60"}, status: 124},
		{words: []string{"timeout", "1m", "sh", "-c", "exit 7"}, status: 7},
		{words: []string{"timeout", "0", "cat"}, input: "text", want: "text"},
		{words: []string{"wc", "-l"}, input: "a\n\nno newline", want: "2\n"},
	} {
		if got, status := runCommand(c.input, c.words...); got != c.want || status != c.status {
			t.Errorf("%q printed %q and exited with %d, want %q and %d", c.words, got, status, c.want, c.status)
		}
	}
}

func TestCommandsRefuseWhatTheyCannotDo(t *testing.T) {
	for _, words := range []string{
		"awk", "awk {print}", "cat -n", "cut -f1,2", "cut -c1", "env -i sh", "grep -v a", "hostname -f",
		"nc -l 9092", "nc localhost 9092", "sed s/a/b/", "sleep 1ms", "sleep NaN",
		"seq", "seq 1 0 2", "seq -w 3", "seq 1 2 3 4", "timeout 1", "timeout -k 1 1 true", "wc", "wc -c",
	} {
		if got, status := runCommand("", strings.Fields(words)...); status != 2 || !strings.Contains(got, "supports only") {
			t.Errorf("%s printed %q and exited with %d", words, got, status)
		}
	}
}

func TestSedDeletesLinesAndKeepsTheFileExecutable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "configure")
	if err := os.WriteFile(path, []byte("first\nensure ZOOKEEPER\nlast\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if out, status := runCommand("", "sed", "-i", "/ZOOKEEPER/d", path); status != 0 {
		t.Fatal(out)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := runCommand("", "cat", path); text != "first\nlast\n" || info.Mode() != 0o700 {
		t.Errorf("the file has mode %v and holds %q", info.Mode(), text)
	}
}
