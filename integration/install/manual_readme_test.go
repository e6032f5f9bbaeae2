//go:build integration

package install

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// The gate runs the README's other command.
func TestReadmeStartsANodeWithItsConsole(t *testing.T) {
	harness.PrivateLoopback(t)
	harness.Need(t, "curl", "apt-get install curl")
	t.Parallel()
	steps := stepsOf(t, "../README.md", "")
	check.Equal(t, "the README's commands", strings.TrimSpace(steps[0].script), "make run\nmake test")
	named := regexp.MustCompile("`make run` .* on (\\S+), .* at (\\S+)\\.").FindStringSubmatch(string(check.ReadFile(t, checkout+"/README.md")))
	if named == nil {
		t.Fatal("the README does not name the addresses of make run")
	}
	makefile, err := filepath.Abs(checkout + "/Makefile")
	check.NoError(t, err)
	term := openTerminal(t, isolated...)
	// The binary is already built.
	term.run(fmt.Sprintf(`ip link set lo up; ln -s "$WORK/bin" bin; MAKEFLAGS= make -f %q --assume-old=build run >"$WORK/log" 2>&1 &`, makefile))
	term.run("bin/klamm cluster health --wait 2m -b " + named[1])
	for _, s := range steps[1:] {
		term.follow(s)
	}
	term.run("curl --silent --fail --noproxy '*' "+named[2]+"/topics", "greetings")
}
