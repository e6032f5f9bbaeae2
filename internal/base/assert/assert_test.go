package assert

import (
	"go/build"
	"slices"
	"strings"
	"testing"
)

func TestOnlyAnEnabledAssertionPanics(t *testing.T) {
	defer func() {
		message, _ := recover().(string)
		if hasFailed := message == "assertion failed: 2 is above 1"; hasFailed != IsEnabled {
			t.Errorf("the panic is %q, and IsEnabled is %t", message, IsEnabled)
		}
	}()
	Failf("%d is above %d", 2, 1)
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
