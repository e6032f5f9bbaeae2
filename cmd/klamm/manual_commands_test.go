package main

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/docs"
)

var (
	codeInMarkdown = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|`([^`\n]+)`")
	// klammInShell matches the words of a command up to the next operator or comment.
	klammInShell = regexp.MustCompile(`(?m)(?:^ *|^\$ |[|&;(] *|-u \w+ |sudo |-- )klamm((?: +(?:'[^'\n]*'|"[^"\n]*"|[^\s|&;<>()#])+)+)`)
	shellWord    = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
	commandWord  = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// unknownWord returns the first subcommand or flag that does not exist, or "".
func unknownWord(root *cobra.Command, words []string) string {
	cmd, rest, _ := root.Find(words) // an unknown command stays in the rest
	if cmd.HasSubCommands() && len(rest) > 0 && commandWord.MatchString(rest[0]) {
		return rest[0]
	}
	cmd.InitDefaultHelpFlag()
	for _, word := range rest {
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch {
		case !strings.HasPrefix(word, "-") || !commandWord.MatchString(strings.ToLower(name)):
		case strings.HasPrefix(word, "--") && cmd.Flags().Lookup(name) == nil, word[1] != '-' && cmd.Flags().ShorthandLookup(name[:1]) == nil:
			return word
		}
	}
	return ""
}

// The tests of integration/install run the blocks and the examples. This one also sees tables and sentences.
func TestManualAndExamplesNameOnlyCommandsAndFlagsThatExist(t *testing.T) {
	root, checked := newRootCommand(), 0
	root.InitDefaultCompletionCmd()
	checkScript := func(place, script string) {
		for _, match := range klammInShell.FindAllStringSubmatch(strings.ReplaceAll(script, "\\\n", ""), -1) {
			checked++
			if word := unknownWord(root, shellWord.FindAllString(match[1], -1)); word != "" {
				t.Errorf("%s: %s does not exist in klamm%s", place, word, match[1])
			}
		}
	}
	pages, _ := fs.Glob(docs.Pages(), "*/*.md") // the pattern is valid
	for _, name := range pages {
		page, err := docs.Pages().ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, code := range codeInMarkdown.FindAllStringSubmatch(string(page), -1) {
			if slices.Contains([]string{"", "sh", "console"}, code[1]) {
				checkScript(name, code[2]+code[3])
			}
		}
	}
	for commands := root.Commands(); len(commands) > 0; commands = slices.Concat(commands[1:], commands[0].Commands()) {
		checkScript(commands[0].CommandPath(), commands[0].Example)
	}
	if checked < 600 {
		t.Errorf("only %d commands were found", checked)
	}
	for _, line := range []string{"topics-list", "topic show-all", "topic list --all-sizes", "topic list -Z"} {
		if unknownWord(root, strings.Fields(line)) == "" {
			t.Errorf("klamm %s passes the check", line)
		}
	}
}
