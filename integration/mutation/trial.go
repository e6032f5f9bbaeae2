package mutation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/cover"

	"github.com/klamm/klamm/integration/internal/check"
)

// An outcome says what the tests made of a mutant.
type outcome string

const (
	doesNotCompile outcome = "does not compile"
	notExecuted    outcome = "is never executed"
	survived       outcome = "survives"
	failedTests    outcome = "fails the tests" // including a panic, a deadlock and the memory limit
	timedOut       outcome = "times out"
)

func (o outcome) isCaught() bool { return o == failedTests || o == timedOut }

const (
	// memoryLimitKiB bounds the data segment of a test binary, because a mutated loop can allocate without end.
	memoryLimitKiB = 4 << 20
	// A mutant times out when its tests take timeoutFactor times as long as they do without it, plus
	// timeoutMargin. Both are generous, because a timeout on a busy machine would raise the score.
	timeoutFactor = 5
	timeoutMargin = 30 * time.Second
)

// propertyTestEnv gives the property tests the seed of make test. It also keeps them from shrinking a
// failure, and from saving it in the source tree.
var propertyTestEnv = []string{"RAPID_SEED=1", "RAPID_SHRINKTIME=1ns", "RAPID_NOFAILFILE=true"}

// failureLine matches the line of a test binary's output that names a failure.
var failureLine = regexp.MustCompile(`(?m)^(--- FAIL|panic|fatal error): .*`)

// testedBy returns the packages whose tests count as a package's own: the package itself and, if it
// is internal, the package that it is a part of.
func testedBy(dir string) []string {
	if parent, _, isInternal := strings.Cut(dir, "/internal/"); isInternal {
		return []string{dir, parent}
	}
	return []string{dir}
}

// A baseline is a run of a package's tests without a mutant.
type baseline struct {
	timeout time.Duration
	// blocks has the coverage of the package and of its internal packages, by file.
	blocks map[string][]cover.ProfileBlock
}

// mayExecute reports whether the tests may reach a mutant. Coverage says nothing about some code, such
// as constants and the conditions of cases.
func (b *baseline) mayExecute(m mutant) bool {
	line, column := m.position.Line, m.position.Column
	for _, block := range b.blocks[m.position.Filename] {
		isAfterStart := line > block.StartLine || (line == block.StartLine && column >= block.StartCol)
		isBeforeEnd := line < block.EndLine || (line == block.EndLine && column < block.EndCol)
		if isAfterStart && isBeforeEnd {
			return block.Count > 0
		}
	}
	return true
}

// A runner runs tests against mutants, one at a time.
type runner struct {
	module
	// baselines is keyed by a package's directory. The value is nil if the package has no tests.
	baselines map[string]*baseline
}

func newRunner(mod module) *runner {
	return &runner{module: mod, baselines: map[string]*baseline{}}
}

// try runs the tests that may execute a mutant, until one fails.
func (r *runner) try(t *testing.T, m mutant) outcome {
	t.Helper()
	overlay := overlayFlag(t, map[string]string{filepath.Join(r.dir, m.position.Filename): m.mutatedSource()})
	dir := path.Dir(m.position.Filename)
	result := notExecuted
	for _, tested := range testedBy(dir) {
		base := r.baseline(t, tested)
		if base == nil || !base.mayExecute(m) {
			continue
		}
		binary := filepath.Join(t.TempDir(), "mutant.test")
		if !r.compiles(t, "test", overlay, "-vet=off", "-c", "-o", binary, "./"+tested) {
			return doesNotCompile
		}
		var output string
		if result, output = r.runTests(t, binary, tested, base.timeout); result.isCaught() {
			t.Log(failureLine.FindString(output))
			return result
		}
	}
	if result == notExecuted && !r.compiles(t, "build", overlay, "./"+dir) {
		return doesNotCompile
	}
	return result
}

// compilerError matches a message of the compiler, as opposed to a failure such as a full disk.
var compilerError = regexp.MustCompile(`(?m)^\S+\.go:\d+:\d+: `)

func (r *runner) compiles(t *testing.T, args ...string) bool {
	t.Helper()
	out, err := r.goCommand(t, args...).CombinedOutput()
	if err != nil && !compilerError.Match(out) {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return err == nil
}

// baseline runs a package's tests without a mutant, once. They must pass under the same limits as a
// mutant's, or every mutant would count as caught.
func (r *runner) baseline(t *testing.T, dir string) *baseline {
	t.Helper()
	if base, ok := r.baselines[dir]; ok {
		return base
	}
	if p := r.list(t, "./"+dir)[0]; len(p.TestGoFiles)+len(p.XTestGoFiles) == 0 {
		r.baselines[dir] = nil
		return nil
	}
	binary, profile := filepath.Join(t.TempDir(), "baseline.test"), filepath.Join(t.TempDir(), "coverage")
	covered := fmt.Sprintf("-coverpkg=%[1]s/%[2]s,%[1]s/%[2]s/internal/...", r.path, dir)
	if !r.compiles(t, "test", covered, "-vet=off", "-c", "-o", binary, "./"+dir) {
		t.Fatalf("the tests of %s do not compile without a mutant", dir)
	}
	start := time.Now()
	if result, output := r.runTests(t, binary, dir, 10*time.Minute, "-test.coverprofile="+profile); result != survived {
		t.Fatalf("the tests of %s do not pass without a mutant:\n%s", dir, output)
	}
	base := &baseline{timeout: timeoutFactor*time.Since(start) + timeoutMargin, blocks: map[string][]cover.ProfileBlock{}}
	files, err := cover.ParseProfiles(profile)
	check.NoError(t, err)
	for _, file := range files {
		base.blocks[r.relative(file.FileName)] = file.Blocks
	}
	r.baselines[dir] = base
	return base
}

// runTests runs a test binary in its package's directory. It does not use -test.timeout, whose timer
// would keep the runtime from detecting a deadlock at once.
func (r *runner) runTests(t *testing.T, binary, dir string, timeout time.Duration, flags ...string) (outcome, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	// A mutated loop can also print without end, so only the start of the output is kept.
	var output prefixWriter
	limited := fmt.Sprintf(`ulimit -d %d && exec "$0" -test.failfast "$@"`, memoryLimitKiB)
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", limited, binary}, flags...)...)
	cmd.Dir = filepath.Join(r.dir, dir)
	cmd.Env = append(append(os.Environ(), propertyTestEnv...), "TMPDIR="+t.TempDir())
	cmd.Stdout, cmd.Stderr = &output, &output
	err := cmd.Run()
	if err == nil {
		return survived, string(output)
	}
	if ctx.Err() != nil {
		return timedOut, string(output)
	}
	if _, hasExited := errors.AsType[*exec.ExitError](err); !hasExited {
		t.Fatalf("run the tests of %s: %v", dir, err)
	}
	return failedTests, string(output)
}

// A prefixWriter keeps the first maxOutput bytes that are written to it, and discards the rest.
type prefixWriter []byte

const maxOutput = 1 << 20

func (w *prefixWriter) Write(p []byte) (int, error) {
	*w = append(*w, p[:min(len(p), maxOutput-len(*w))]...)
	return len(p), nil
}
