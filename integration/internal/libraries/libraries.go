//go:build integration

// Package libraries installs the libraries of test programs in other languages, once for each
// content of the files that pin them. Tests in several processes may call it at the same time.
package libraries

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// Python installs the requirements.txt of a directory. It returns the words that run a script.
func Python(t *testing.T, dir string) []string {
	t.Helper()
	at := Cached(t, "python", dir, []string{"requirements.txt"}, func(to string) {
		run(t, dir, "apt-get install python3-venv", "python3", "-m", "venv", to)
		run(t, dir, "pip must reach a package index", filepath.Join(to, "bin", "pip"), "install", "--quiet", "--disable-pip-version-check", "-r", "requirements.txt")
	})
	return []string{filepath.Join(at, "bin", "python")}
}

// Node installs the package-lock.json of a directory. It returns the words that run a script: an
// environment variable and the interpreter.
func Node(t *testing.T, dir string) []string {
	t.Helper()
	return []string{"NODE_PATH=" + NodeModules(t, dir), "node"}
}

// NodeModules installs the package-lock.json of a directory, and returns the path of node_modules.
// Only the packages in native may run their installation scripts, which download or compile an addon.
func NodeModules(t *testing.T, dir string, native ...string) string {
	t.Helper()
	pins := []string{"package.json", "package-lock.json"}
	at := Cached(t, "javascript", dir, pins, func(to string) {
		check.NoError(t, os.MkdirAll(to, 0o755))
		for _, name := range pins {
			check.WriteFile(t, filepath.Join(to, name), check.ReadFile(t, filepath.Join(dir, name)))
		}
		run(t, to, "apt-get install nodejs npm; npm must reach a registry", "npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--loglevel", "error")
		for _, name := range native {
			// If Confluent's addon cannot be downloaded, the variable has it compiled with the system's OpenSSL.
			run(t, to, "apt-get install g++ make libssl-dev zlib1g-dev", "env", "CKJS_LINKING=dynamic", "npm", "rebuild", name)
		}
	})
	return filepath.Join(at, "node_modules")
}

// ClassPath returns a class path with the dependencies that a Maven POM pins, and with the classes
// of the named source files beside it.
func ClassPath(t *testing.T, pom string, sources ...string) string {
	t.Helper()
	dir, pom := filepath.Split(pom)
	jars := Cached(t, "jars", dir, []string{pom}, func(to string) {
		run(t, dir, "apt-get install maven; Maven must reach a repository", "mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies",
			"-DoutputDirectory="+to, "-DincludeScope=runtime")
	})
	path := filepath.Join(jars, "*")
	if len(sources) == 0 {
		return path
	}
	classes := Cached(t, "classes", dir, append([]string{pom}, sources...), func(to string) {
		compile := []string{"javac", "-proc:none", "--release", "17", "-cp", path, "-d", to}
		run(t, dir, "apt-get install default-jdk-headless, in version 17 or newer", append(compile, sources...)...)
	})
	return classes + string(filepath.ListSeparator) + path
}

// run runs an installer in a directory. The hint says what a failure may mean.
func run(t *testing.T, dir, hint string, words ...string) {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		check.FailUnavailable(t, "%s is not installed: %s", words[0], hint)
	}
	if err != nil {
		t.Fatalf("%s: %v (%s)\n%s", strings.Join(words, " "), err, hint, out)
	}
}

// Cached returns the directory for the contents of some files, and calls install if it is new.
func Cached(t *testing.T, kind, dir string, pins []string, install func(to string)) string {
	t.Helper()
	hash := sha256.New()
	for _, name := range pins {
		hash.Write(check.ReadFile(t, filepath.Join(dir, name)))
	}
	cache, err := os.UserCacheDir()
	check.NoError(t, err)
	installed := filepath.Join(cache, "klamm-clients", kind+"-"+hex.EncodeToString(hash.Sum(nil)[:6]))
	check.NoError(t, os.MkdirAll(filepath.Dir(installed), 0o755))
	lock, err := os.OpenFile(installed+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	check.NoError(t, err)
	defer lock.Close()
	check.NoError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	done := filepath.Join(installed, "done")
	_, err = os.Stat(done)
	if !errors.Is(err, os.ErrNotExist) {
		check.NoError(t, err)
		return installed
	}
	// Remove what a failed installation has left.
	check.NoError(t, os.RemoveAll(installed))
	install(installed)
	check.WriteFile(t, done, "")
	return installed
}
