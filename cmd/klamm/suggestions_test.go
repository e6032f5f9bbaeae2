package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func TestOtherToolsGetKlammsForm(t *testing.T) {
	for line, want := range map[string]string{
		"topic consume t --from-beginning":     "--from start",
		"topic consume t -o beginning":         "use --from with start",
		"topic consume t -eo-5":                "use --from with start",
		"topic consume --topic t":              "give that as an argument: klamm topic consume TOPIC",
		"group reset-offsets g --to-earliest":  "use --to start",
		"topic list --brokers a:1":             "use -b HOST:PORT",
		"topic list -X sasl.password=secret":   "--command-config",
		"topic --list":                         "did you mean klamm topic list?",
		"topic --bootstrap-server a:1 --list":  "the command comes first",
		"-C -t orders":                         "klamm topic consume",
		"group seek g --to start":              "klamm group reset-offsets",
		"kafka-topics.sh --list":               "use klamm topic",
		"metadata show --from 5m":              "klamm metadata history",
		"storage format --brokers a:1 -c file": "unknown flag: --brokers; see",
	} {
		expectOutput(t, strings.Fields(line), 2, want)
	}
}

func hasFlag(cmd *cobra.Command, flag string) bool {
	if name, isLong := strings.CutPrefix(flag, "--"); isLong {
		return cmd.Flags().Lookup(name) != nil
	}
	return cmd.Flags().ShorthandLookup(flag[1:]) != nil
}

func TestSuggestionsNameWhatKlammHas(t *testing.T) {
	root := newRootCommand()
	find := func(words string) (*cobra.Command, []string) {
		cmd, rest, _ := root.Find(strings.Fields(strings.TrimPrefix(words, "klamm"))) // rest has what was not found
		return cmd, rest
	}
	mention := regexp.MustCompile(`klamm( [a-z][a-z-]*){1,3}|\B--?[a-z][a-z-]*`)
	for _, f := range slices.Concat(foreignFlags, foreignConnectionFlags, foreignCommands) {
		for name := range strings.SplitSeq(f.commands, ", ") {
			if name == "" {
				name = "topic list"
			}
			cmd, rest := find(name)
			if len(rest) > 0 || isHidden(cmd) {
				t.Errorf("there is no visible command %s", name)
			}
			for word := range strings.FieldsSeq(f.words) {
				if _, unknown := find(name + " " + word); word[0] == '-' && hasFlag(cmd, word) || word[0] != '-' && len(unknown) == 0 {
					t.Errorf("%s has %s itself", name, word)
				}
			}
			for _, text := range mention.FindAllString(strings.ReplaceAll(f.advice, " or ", ", "), -1) {
				if text[0] != '-' {
					if cmd, rest = find(text); len(rest) > 0 && cmd.HasSubCommands() || isHidden(cmd) {
						t.Errorf("the advice for %s names %s", f.words, text)
					}
				} else if !hasFlag(cmd, text) {
					t.Errorf("the advice for %s names %s, which %s lacks", f.words, text, cmd.CommandPath())
				}
			}
		}
	}
}

func TestSecondValueOfAFlagIsNeverSilent(t *testing.T) {
	t.Setenv(cli.ServerVariable, "localhost:1")
	for _, line := range []string{
		"restore -c f --topic a --as b --as c", "quota set --user a --user b producer_byte_rate=1", "txn abort --topic a --topic b --partition 0 --start-offset 1",
		"topic delete t --profile a --profile b", "topic consume t -g a --group b", "user delete a --mechanism SCRAM-SHA-256 --mechanism SCRAM-SHA-512",
		"disk move t/0 --broker 1 --broker 2 --to /d", "storage format -c a -c b -t x", "acl add User:a read topic:t --host 10.0.0.1 --host 10.0.0.2",
	} {
		expectOutput(t, strings.Fields(line), 2, "was given several; run the command once for each")
	}
	for _, line := range []string{"topic create t -p 3 -p 6", "acl list --principal User:a --principal User:b", "metadata history --at 1 --to 2"} {
		expectOutput(t, strings.Fields(line), 1, "the last one is used", "localhost:1")
	}
	for _, line := range []string{"topic create t -p 3 -p 3 -c a=1 -c b=2 --json --json", "topic consume t -g a -g a"} {
		if _, _, errs := klamm(strings.Fields(line)...); strings.Contains(errs, "several") {
			t.Errorf("%s: %s", line, errs)
		}
	}
}

func TestProgramsOfOtherImagesNameTheImageForTests(t *testing.T) {
	for line, code := range map[string]int{
		"bash -c true":                          2,
		"/bin/sh -ec true":                      2,
		"/opt/kafka/bin/kafka-topics.sh --list": 2,
		"/etc/confluent/docker/run":             2,
		"-- /bin/sh -c true":                    126,
		"-- /usr/bin/kafka-topics --version":    126,
		"-- /usr/bin/nc version":                126,
	} {
		expectOutput(t, strings.Fields(line), code, "has no shell", "localhost/klamm-testcontainers")
	}
}
