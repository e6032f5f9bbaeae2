//go:build integration

package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

var (
	listedCommand = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`)
	listedFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z][a-z-]*)`)
)

// This build accepts every command and flag in the help of each release, even if its own help omits them.
func TestReleaseCommandsAndFlagsKeepWorking(t *testing.T) {
	t.Parallel()
	for _, release := range harness.Releases(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			binary, checked := harness.Release(t, release), 0
			for paths := []string{""}; len(paths) > 0; paths = paths[1:] {
				released := check.Output(t, "", append([]string{binary}, strings.Fields(paths[0]+" --help")...)...)
				_, released, _ = strings.Cut(released, "\nUsage:\n")
				for _, match := range listedCommand.FindAllStringSubmatch(released, -1) {
					if match[1] != "klamm" {
						paths = append(paths, paths[0]+" "+match[1])
					}
				}
				expectCommand(t, paths[0], released)
				checked++
			}
			if checked < 15 {
				t.Errorf("only %d commands were found", checked)
			}
		})
	}
}

// expectCommand checks that this build has a command, with the flags of a release's help.
func expectCommand(t *testing.T, path, releasedHelp string) {
	help, errs, ok := harness.Run(t, strings.Fields(path+" --help")...)
	if !ok || errs != "" || !strings.Contains(help, "Usage:\n  klamm"+path) {
		t.Errorf("klamm%s --help prints:\n%s%s", path, help, errs)
		return
	}
	for _, match := range listedFlag.FindAllStringSubmatch(releasedHelp, -1) {
		if strings.Contains(help, match[0]+" ") {
			continue
		}
		for _, flag := range strings.Fields(match[1] + " " + match[2]) {
			// With --help, the command parses its flags but does not run.
			_, errs, ok := harness.Run(t, strings.Fields(path+" --help "+flag)...)
			if !ok && !strings.Contains(errs, "needs an argument") {
				t.Errorf("klamm%s %s: %s", path, flag, errs)
			}
		}
	}
}
