//go:build integration

// Package topicctltest provides the program and the files for the tests of docs/operate/topics-in-git.md.
//
// The tests use only topicctl's apply, check and create, with SCRAM. Its get, delete and repl load
// the AWS configuration of whoever runs them.
package topicctltest

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// Version is the release of topicctl that the page and the Job name.
const Version = "v2.0.2"

// Program returns the path of topicctl. It skips the test outside a soak, or if topicctl is not installed.
func Program(t *testing.T) string {
	t.Helper()
	harness.Soak(t)
	path, err := exec.LookPath("topicctl")
	if err != nil {
		check.SkipUnavailable(t, "topicctl %s is not on the PATH", Version)
	}
	check.Contains(t, check.Output(t, "", path, "--version"), Version)
	check.Contains(t, Page(t), "topicctl "+Version)
	return path
}

// Page returns the text of the page.
func Page(t *testing.T) string {
	t.Helper()
	return string(check.ReadFile(t, checkout.Path(t, "docs", "operate", "topics-in-git.md")))
}

// Repository is the directory with the reader's files.
type Repository struct {
	t   *testing.T
	dir string
}

// NewRepository writes each YAML block of the page to the file that its first line names.
func NewRepository(t *testing.T, dir string) Repository {
	t.Helper()
	for _, block := range regexp.MustCompile("(?s)```yaml\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(Page(t), -1) {
		check.WriteFile(t, filepath.Join(dir, block[1]), block[2])
	}
	return Repository{t, dir}
}

// Edit replaces a text that the file must contain. The returned function restores the file.
func (r Repository) Edit(file, from, to string) (revert func()) {
	r.t.Helper()
	path := filepath.Join(r.dir, file)
	text := string(check.ReadFile(r.t, path))
	check.Contains(r.t, text, from)
	check.WriteFile(r.t, path, strings.ReplaceAll(text, from, to))
	return func() { check.WriteFile(r.t, path, text) }
}
