package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func isHidden(cmd *cobra.Command) bool {
	return cmd.Hidden || cmd.HasParent() && isHidden(cmd.Parent())
}

// allCommands returns a command and all below it, including the hidden ones.
func allCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, child := range cmd.Commands() {
		all = append(all, allCommands(child)...)
	}
	return all
}

func TestHelpAndCompletionListFewNames(t *testing.T) {
	const limit = 22
	names := func(pattern string, args ...string) (names []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(expectOutput(t, args, 0), -1) {
			names = append(names, match[1])
		}
		return slices.Sorted(slices.Values(names))
	}
	listed, completed := names(`(?m)^  ([a-z][a-z-]*) +[A-Z]`, "--help"), names(`(?m)^([a-z-]+)\t`, "__complete", "")
	if !slices.Contains(listed, "topic") || len(listed) > limit {
		t.Errorf("the help lists %d names, want at most %d: %v", len(listed), limit, listed)
	}
	if !slices.Equal(completed, listed) {
		t.Errorf("the shell completes %v, but the help lists %v", completed, listed)
	}
}

func TestEachJobHasOneVisibleName(t *testing.T) {
	paths := make(map[string]string) // by summary
	for _, cmd := range slices.DeleteFunc(allCommands(newRootCommand()), isHidden) {
		if other, ok := paths[cmd.Short]; ok || len(cmd.Aliases) > 0 {
			t.Errorf("%s is also visible as %s %v", cmd.CommandPath(), other, cmd.Aliases)
		}
		paths[cmd.Short] = cmd.CommandPath()
	}
}

func TestEarlierPathsHaveTheHelpAndFlagsOfThePresentOnes(t *testing.T) {
	root := newRootCommand()
	for _, path := range earlierPaths {
		alias, unknown, _ := root.Find(strings.Fields(path.earlier))
		present, missing, _ := root.Find(strings.Fields(path.present))
		if len(unknown)+len(missing) > 0 || !isHidden(alias) || isHidden(present) {
			t.Fatalf("%s is not a hidden alias of the visible command %s", path.earlier, path.present)
		}
		for _, cmd := range allCommands(present) {
			below := strings.TrimPrefix(cmd.CommandPath(), present.CommandPath())
			help := func(path string) string {
				text := expectOutput(t, strings.Fields(path+below+" --help"), 0)
				return strings.ReplaceAll(text, "klamm "+path, "klamm PATH")
			}
			got := strings.ReplaceAll(help(path.earlier), "klamm "+path.present, "klamm PATH")
			if want := strings.ReplaceAll(help(path.present), "klamm "+path.earlier, "klamm PATH"); got != want {
				t.Errorf("the help of %s%s is\n%s\nwant\n%s", path.earlier, below, got, want)
			}
		}
	}
}

func TestEarlierPathsGiveTheSameResults(t *testing.T) {
	inEmptyHome(t, nil)
	node := startDev(t, "data")
	node.expect(t, 0, "topic create orders")
	node.expect(t, 0, "cluster health --wait 1m")
	cluster := " -b " + node.address
	compare := func(code int, earlier, present, args string) {
		t.Helper()
		result := func(path string) string {
			code, out, errs := klamm(strings.Fields(path + " " + args)...)
			return fmt.Sprint(code, "\n", out, "\n", strings.NewReplacer("klamm "+present, "klamm PATH", "klamm "+earlier, "klamm PATH").Replace(errs))
		}
		if got, want := result(earlier), result(present); got != want || !strings.HasPrefix(got, fmt.Sprint(code, "\n")) {
			t.Errorf("klamm %s %s gives\n%s\nwant exit code %d and\n%s", earlier, args, got, code, want)
		}
	}
	compare(1, "can-stop", "cluster can-stop", "1"+cluster)
	compare(3, "can-stop", "cluster can-stop", "7 --wait 5s"+cluster)
	compare(0, "feature", "cluster feature", "list --json"+cluster)
	compare(0, "reassign", "partition reassign", "status"+cluster)
	compare(0, "replicas verify", "partition verify", "orders"+cluster)
	compare(2, "reassign", "partition reassign", "--verify")
	compare(2, "quorum", "cluster quorum", "describe")
	compare(2, "token", "user token", "ls")
	compare(2, "log", "storage log", "strays --remove -c a -c b")
	compare(2, "restore", "backup restore", "--as a --as b")
	node.stop()
	compare(0, "fsck", "storage fsck", "data")
	compare(0, "log", "storage log", "dump data/orders-0")
}

func TestMisspeltEarlierNamesGetThePresentPath(t *testing.T) {
	for line, want := range map[string]string{
		"canstop 1":       "(did you mean cluster can-stop?)",
		"reasign status":  "(did you mean partition reassign?)",
		"replica verify":  "(did you mean partition verify?)",
		"--fsck":          "(did you mean klamm storage fsck?)",
		"feature --list":  "(did you mean klamm cluster feature list?)",
		"remote no-such":  `unknown command "no-such"`,
		"balancer resum":  "(did you mean resume?)",
		"cluster qourum":  "(did you mean quorum?)",
		"kafka-log-dirs":  "use klamm broker disk list",
		"cluster logdirs": "use klamm broker disk list",
	} {
		expectOutput(t, strings.Fields(line), 2, want)
	}
}
