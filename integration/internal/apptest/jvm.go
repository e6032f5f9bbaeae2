//go:build integration

package apptest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// JVM is one instance of an application. It can be killed and started again.
type JVM struct {
	Name string

	t         *testing.T
	classPath string
	// args returns the main class and its arguments for the next start.
	args func() []string

	dir, log string // shared by all incarnations
	cmd      *exec.Cmd
	done     chan struct{} // closed when cmd has exited
}

// StartJVM starts an instance, which is killed at the end of the test.
func StartJVM(t *testing.T, name, classPath string, args func() []string) *JVM {
	t.Helper()
	j := &JVM{t: t, Name: name, classPath: classPath, args: args, dir: t.TempDir(), log: filepath.Join(t.ArtifactDir(), name+".log")}
	j.Start()
	t.Cleanup(func() {
		j.Kill()
		if t.Failed() {
			text, _ := os.ReadFile(j.log) // The test has failed already.
			t.Logf("the end of the log of %s:\n%s", name, text[max(0, len(text)-8000):])
		}
	})
	return j
}

// Start starts an instance that is not running.
func (j *JVM) Start() {
	j.t.Helper()
	log, err := os.OpenFile(j.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	check.NoError(j.t, err)
	defer log.Close()
	options := []string{
		// These JVMs live for seconds, so they skip the optimizing compiler and the verification of their classes.
		"-Xmx384M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		// A killed JVM does not remove its temporary files.
		"-XX:-UsePerfData", "-Djava.io.tmpdir=" + j.dir,
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
		"-Dorg.slf4j.simpleLogger.showShortLogName=true",
		"-cp", j.classPath,
	}
	cmd := check.Command(j.t, harness.Need(j.t, "java", "apt-get install default-jdk-headless"), append(options, j.args()...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.dir, log, log
	check.NoError(j.t, cmd.Start())
	done := make(chan struct{})
	j.cmd, j.done = cmd, done
	go func() {
		defer close(done)
		_ = cmd.Wait() // MustRun reports cmd.ProcessState.
	}()
}

// Kill sends SIGKILL and waits for the exit.
func (j *JVM) Kill() {
	if j.cmd != nil {
		_ = j.cmd.Process.Kill() // It fails only if the process has exited.
		<-j.done
		j.cmd, j.done = nil, nil
	}
}

// MustRun fails the test if the instance has exited without being killed.
func (j *JVM) MustRun() {
	j.t.Helper()
	if j.Exited() {
		j.t.Fatalf("%s ended by itself: %v", j.Name, j.cmd.ProcessState)
	}
}

// Exited reports whether the instance has exited without being killed.
func (j *JVM) Exited() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// Log returns what all incarnations have logged.
func (j *JVM) Log() string {
	j.t.Helper()
	return string(check.ReadFile(j.t, j.log))
}

// Properties writes a Java properties file and returns its path.
func Properties(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "application.properties")
	check.WriteFile(t, path, strings.Join(lines, "\n")+"\n")
	return path
}
