package assert

import (
	"flag"
	"go/build"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

var failsHere = flag.Bool("fail-here", false, "let the assertion fail in this process")

func TestOnlyAnEnabledAssertionEndsTheProcess(t *testing.T) {
	if *failsHere {
		defer func() { _ = recover() }()
		Failf("%d is above %d", 2, 1)
		return
	}
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-fail-here").CombinedOutput()
	hasMessage := strings.Contains(string(out), "panic: assertion failed: 2 is above 1")
	if (err != nil) != IsEnabled || hasMessage != IsEnabled {
		t.Errorf("IsEnabled is %t, and the process ends with %v:\n%s", IsEnabled, err, out)
	}
}

func TestBuildTagsSelectTheAssertions(t *testing.T) {
	for tags, want := range map[string]string{
		"":                    "disabled.go",
		"integration":         "disabled.go",
		"assertions":          "enabled.go",
		"seeded":              "enabled.go",
		"race":                "enabled.go",
		"seeded,noassertions": "disabled.go",
	} {
		context := build.Default
		context.BuildTags = strings.Split(tags, ",")
		pkg, err := context.ImportDir(".", 0)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(pkg.GoFiles, []string{"assert.go", want}) {
			t.Errorf("the tags %q select %v, want %s", tags, pkg.GoFiles, want)
		}
	}
}
