//go:build integration

package harness

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// JavaClassPath returns a class path with the dependencies that a Maven POM pins, and with
// the classes of the named source files beside it. Both are cached by the contents of
// these files. Tests in other processes may call it at the same time.
func JavaClassPath(t *testing.T, pom string, sources ...string) string {
	t.Helper()
	dir, pom := filepath.Split(pom)
	jars := &Language{dir: "jars", pins: []string{pom}, install: func(t *testing.T, from, to string) {
		mvn := Need(t, "mvn", "apt-get install maven")
		command(t, exec.Command(mvn, "-q", "-B", "-f", filepath.Join(from, pom), "dependency:copy-dependencies",
			"-DoutputDirectory="+to, "-DincludeScope=runtime"), "Maven must reach a repository")
	}}
	path := filepath.Join(jars.installed(t, dir), "*")
	if len(sources) == 0 {
		return path
	}
	classes := &Language{dir: "classes", pins: append([]string{pom}, sources...), install: func(t *testing.T, from, to string) {
		javac := Need(t, "javac", "apt-get install default-jdk-headless")
		compile := exec.Command(javac, append([]string{"-proc:none", "--release", "17", "-cp", path, "-d", to}, sources...)...)
		compile.Dir = from
		command(t, compile, "the JDK must be version 17 or newer")
	}}
	return classes.installed(t, dir) + string(filepath.ListSeparator) + path
}
