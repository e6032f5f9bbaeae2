//go:build integration

package harness

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/libraries"
)

// Language is a language of client scripts, and the way to install their libraries.
type Language struct {
	dir     string // in integration/clients/testdata
	install func(t *testing.T, dir string) (words []string)
}

// Python has confluent-kafka, which includes librdkafka, and aiokafka.
var Python = &Language{dir: "python", install: libraries.Python}

// JavaScript is Node.js with kafkajs.
var JavaScript = &Language{dir: "javascript", install: libraries.Node}

// Ready installs the language's libraries, once for each content of the files that pin them. It
// returns the directory of those files, and the words that run a script: environment variables and
// the interpreter. Tests in other processes may call it at the same time.
func (l *Language) Ready(t *testing.T) (dir string, words []string) {
	t.Helper()
	dir = checkout.Path(t, "integration", "clients", "testdata", l.dir)
	return dir, l.install(t, dir)
}

// JavaClassPath returns a class path with the dependencies that a Maven POM pins, and with
// the classes of the named source files beside it. Both are cached by the contents of
// these files. Tests in other processes may call it at the same time.
func JavaClassPath(t *testing.T, pom string, sources ...string) string {
	t.Helper()
	return libraries.ClassPath(t, pom, sources...)
}
