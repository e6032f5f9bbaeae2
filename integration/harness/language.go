//go:build integration

package harness

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// Language is a language of client scripts, and the way to install their libraries.
type Language struct {
	dir     string   // in integration/clients/testdata
	pins    []string // the files in dir that pin what to install
	install func(t *testing.T, from, to string)
	// interpreter returns the program, and the environment variables with which it finds the
	// installed libraries.
	interpreter func(t *testing.T, at string) (program string, env []string)

	mu sync.Mutex
}

// Python has confluent-kafka, which includes librdkafka, and aiokafka.
var Python = &Language{
	dir:  "python",
	pins: []string{"requirements.txt"},
	install: func(t *testing.T, from, to string) {
		python := Need(t, "python3", "apt-get install python3-venv")
		command(t, exec.Command(python, "-m", "venv", to), "apt-get install python3-venv")
		command(t, exec.Command(filepath.Join(to, "bin", "pip"), "install", "--quiet", "--disable-pip-version-check",
			"-r", filepath.Join(from, "requirements.txt")), "pip must reach a package index")
	},
	interpreter: func(_ *testing.T, at string) (string, []string) { return filepath.Join(at, "bin", "python"), nil },
}

// JavaScript is Node.js with kafkajs.
var JavaScript = &Language{
	dir:  "javascript",
	pins: []string{"package.json", "package-lock.json"},
	install: func(t *testing.T, from, to string) {
		npm := Need(t, "npm", "apt-get install nodejs npm")
		check.NoError(t, os.MkdirAll(to, 0o755))
		for _, name := range []string{"package.json", "package-lock.json"} {
			text, err := os.ReadFile(filepath.Join(from, name))
			if err == nil {
				err = os.WriteFile(filepath.Join(to, name), text, 0o644)
			}
			check.NoError(t, err)
		}
		install := exec.Command(npm, "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--loglevel", "error")
		install.Dir = to
		command(t, install, "npm must reach a registry")
	},
	interpreter: func(t *testing.T, at string) (string, []string) {
		return Need(t, "node", "apt-get install nodejs npm"), []string{"NODE_PATH=" + filepath.Join(at, "node_modules")}
	},
}

// command runs an installer, with a hint of what a failure may mean.
func command(t *testing.T, cmd *exec.Cmd, hint string) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v (%s)\n%s", strings.Join(cmd.Args, " "), err, hint, out)
	}
}

// Ready installs the language's libraries, once for each content of the files that pin them. It
// returns the directory of those files, and the words that run a script: environment variables and
// the interpreter. Tests in other processes may call it at the same time.
func (l *Language) Ready(t *testing.T) (dir string, words []string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	dir = checkout.Path(t, "integration", "clients", "testdata", l.dir)
	at := l.installed(t, dir)
	program, env := l.interpreter(t, at)
	return dir, append(env, program)
}

func (l *Language) installed(t *testing.T, dir string) string {
	t.Helper()
	hash := sha256.New()
	for _, name := range l.pins {
		text := check.ReadFile(t, filepath.Join(dir, name))
		hash.Write(text)
	}
	cache, err := os.UserCacheDir()
	check.NoError(t, err)
	installed := filepath.Join(cache, "klamm-clients", l.dir+"-"+hex.EncodeToString(hash.Sum(nil)[:6]))
	check.NoError(t, os.MkdirAll(filepath.Dir(installed), 0o755))
	lock, err := os.OpenFile(installed+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	check.NoError(t, err)
	defer lock.Close()
	check.NoError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	done := filepath.Join(installed, "done")
	if _, err := os.Stat(done); err == nil {
		return installed
	} else if !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	// Remove what a failed installation has left.
	check.NoError(t, os.RemoveAll(installed))
	l.install(t, dir, installed)
	check.WriteFile(t, done, "")
	return installed
}
