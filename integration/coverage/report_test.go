package coverage

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/tools/cover"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

func TestErrorBranchesAreThoseThatNeedAnError(t *testing.T) {
	for condition, want := range map[string]int{
		"err != nil":             1,
		"err := f(); err != nil": 1,
		"ok && (err != nil)":     1,
		"err != nil || done":     0,
		"err == nil":             0,
		"file != nil":            0,
		"errors.Is(err, io.EOF)": 0,
	} {
		branches, err := errorBranches("a.go", []byte("package a; func f() { if "+condition+" { return } }"))
		check.NoError(t, err)
		if len(branches) != want {
			t.Errorf("if %s has %d error branches, want %d", condition, len(branches), want)
		}
	}
}

// The toolchain makes the profile, so that this test notices if a release of Go moves the start of a block.
func TestReportOfARealProfile(t *testing.T) {
	dir := t.TempDir()
	check.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "module"))))
	check.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module "+strings.TrimSuffix(module, "/")+"\n"), 0o644))
	sample := component{"sample", []string{"sample"}}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-coverpkg="+coveredPackages([]component{sample}), "-coverprofile=profile.txt", "./sample")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	profiles, err := cover.ParseProfiles(filepath.Join(dir, "profile.txt"))
	check.NoError(t, err)
	got, err := sample.measure(profiles, os.DirFS(dir))
	check.NoError(t, err)
	absent, err := component{"absent", []string{"absent"}}.measure(profiles, os.DirFS(dir))
	check.NoError(t, err)

	const want = `component  statements           error branches
sample     5 of 9 (55%)         1 of 3 (33%)
absent     none in the profile  none in the profile
sample/sample.go:6: Run
sample/sample.go:8: Run
`
	if text := formatTable([]row{got, absent}) + got.formatMissed(); text != want {
		t.Errorf("the report is\n%s\nwant\n%s", text, want)
	}
}

func TestProfileOfOtherSourcesIsRefused(t *testing.T) {
	profiles := []*cover.Profile{{FileName: module + "storage/removed.go"}}
	if _, err := (component{"storage", []string{"storage"}}).measure(profiles, fstest.MapFS{}); err == nil {
		t.Error("a profile that names a missing file is accepted")
	}
}

func TestComponentHasOnlyTheFilesOfItsPackages(t *testing.T) {
	c := component{packages: []string{"raftlog", "controller/..."}}
	for file, want := range map[string]bool{
		"raftlog/log.go": true, "raftlog/memlog/log.go": false,
		"controller/active.go": true, "controller/decide/env.go": true, "controllerclient/client.go": false,
	} {
		if got := c.hasFile(file); got != want {
			t.Errorf("hasFile(%q) = %t, want %t", file, got, want)
		}
	}
}

func TestPackagesOfTheComponentsExist(t *testing.T) {
	for _, c := range components {
		for _, pattern := range c.packages {
			entries := filepath.Join(pattern, "*.go")
			if tree, isTree := strings.CutSuffix(pattern, "..."); isTree {
				entries = filepath.Join(tree, "*")
			}
			if found, err := filepath.Glob(checkout.Path(t, entries)); len(found) == 0 {
				t.Errorf("component %s has nothing in %s: %v", c.name, pattern, err)
			}
		}
	}
}
