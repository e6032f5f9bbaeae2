//go:build integration

package power

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// insideEnv tells the test binary that it runs in its own namespaces.
const insideEnv = "KLAMM_TEST_POWER_INSIDE"

// errNoNamespaces is the reason why the tests cannot have their own namespaces, or nil.
var errNoNamespaces error

// TestMain runs the tests as the first process of new PID and mount namespaces. However that process
// ends, the kernel kills all others and unmounts the disks, which detaches their loop devices.
func TestMain(m *testing.M) {
	if harness.Soaking() && os.Getenv(insideEnv) == "" {
		runtime.LockOSThread() // Pdeathsig is sent when the thread that has started the child ends.
		out, err := inNamespaces("true").CombinedOutput()
		if err == nil {
			os.Exit(runInNamespaces())
		}
		errNoNamespaces = fmt.Errorf("mount and PID namespaces need root and unshare: %w: %s", err, out)
	}
	os.Exit(m.Run())
}

func runInNamespaces() (exitCode int) {
	cmd := inNamespaces(os.Args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// inNamespaces returns a command that is killed when this process ends.
func inNamespaces(words ...string) *exec.Cmd {
	cmd := exec.Command("unshare", append([]string{"--mount", "--pid", "--mount-proc", "--kill-child"}, words...)...)
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	cmd.SysProcAttr = linux.Child()
	return cmd
}

// onEachFileSystem runs a test on ext4 and on XFS.
func onEachFileSystem(t *testing.T, test func(*testing.T, loopdisk.FileSystem)) {
	t.Helper()
	onFileSystems(t, []loopdisk.FileSystem{loopdisk.Ext4, loopdisk.XFS}, test)
}

func onFileSystems(t *testing.T, fileSystems []loopdisk.FileSystem, test func(*testing.T, loopdisk.FileSystem)) {
	t.Helper()
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes with one disk")
	if errNoNamespaces != nil {
		check.SkipUnavailable(t, "%v", errNoNamespaces)
	}
	t.Parallel()
	for _, fs := range fileSystems {
		t.Run(string(fs), func(t *testing.T) {
			t.Parallel()
			test(t, fs)
		})
	}
}

// eachCase runs named cases on each file system.
func eachCase[C any](t *testing.T, cases map[string]C, test func(*testing.T, loopdisk.FileSystem, C)) {
	t.Helper()
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		for _, name := range slices.Sorted(maps.Keys(cases)) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, fs, cases[name])
			})
		}
	})
}
