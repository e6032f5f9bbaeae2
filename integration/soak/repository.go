package main

import (
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// unknownAge is the age of a part without a result, or with a commit that the clone lacks. Such a part
// counts as the oldest.
const unknownAge = math.MaxInt

// repository is the Git work tree under test.
type repository struct{ dir string }

func (r repository) resultsFile() string { return filepath.Join(r.dir, resultsPath) }

func (r repository) git(args ...string) (string, error) {
	out, err := exec.Command("git", append([]string{"-C", r.dir}, args...)...).Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

func (r repository) head() (string, error) { return r.git("rev-parse", "--short=8", "HEAD") }

// age returns the number of commits that have followed a commit.
func (r repository) age(commit string) int {
	if commit == "" {
		return unknownAge
	}
	out, err := r.git("rev-list", "--count", commit+"..HEAD")
	if err != nil {
		return unknownAge
	}
	age, err := strconv.Atoi(out)
	if err != nil {
		return unknownAge
	}
	return age
}

// checkUnchanged fails if a file other than results.tsv differs from a commit, or is untracked.
func (r repository) checkUnchanged(commit string) error {
	const exceptResults = ":(exclude)" + resultsPath
	changed, err := r.git("diff", "--name-only", commit, "--", ".", exceptResults)
	if err != nil {
		return err
	}
	untracked, err := r.git("ls-files", "--others", "--exclude-standard", "--", ".", exceptResults)
	if err != nil {
		return err
	}
	if files := strings.TrimSpace(changed + "\n" + untracked); files != "" {
		first, _, _ := strings.Cut(files, "\n")
		return fmt.Errorf("%s is not as in commit %s", first, commit)
	}
	return nil
}
