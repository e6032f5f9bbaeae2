// Package mutation builds deliberate bugs into klamm to show that its tests detect
// them. The bugs live in testdata and reach the compiler through go's -overlay
// flag, so no production file contains one.
//
// A mutation is a txtar file. Its comment describes the bug, and its sections are:
//
//	file       the source file, relative to the module root
//	old        text that occurs exactly once in that file
//	new        its replacement
//	caught by  arguments of go test on one line, and on the next a regular
//	           expression that the failing output must match; may be repeated
//
// The first three are repeated for a bug that is guarded against in several files.
//
// The simulation runs without the product's assertions, unless the expression
// begins with "assertion failed".
//
// `make test` checks that every mutation still applies. The soak part mutations
// runs the tests that must catch them.
//
// The package also draws random one-line mutants, and measures how many of them
// the tests of the mutated packages catch:
//
//	go test ./integration/mutation -v -timeout=0 -run RandomMutants -mutants=100 -seed=7
//	go test ./integration/mutation -v -run RandomMutants -mutant=storage/log.go:120:9:negate
//
// mutant.go has the operators and says what is never mutated. trial.go says which
// tests run, and when a mutant counts as caught.
package mutation

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/klamm/klamm/integration/internal/checkout"
)

// Mutation is one deliberate bug.
type Mutation struct {
	name, description string
	edits             []fileEdit
	checks            []requiredFailure
}

// fileEdit replaces a text in one file.
type fileEdit struct{ file, old, new string }

// requiredFailure is a test run that must fail with the mutation.
type requiredFailure struct {
	args    []string
	failure *regexp.Regexp
}

// Load reads testdata/NAME.txt.
func Load(t *testing.T, name string) Mutation {
	t.Helper()
	archive, err := txtar.ParseFile(checkout.Path(t, "integration", "mutation", "testdata", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	m := Mutation{name: name, description: strings.TrimSpace(string(archive.Comment))}
	var edit fileEdit
	for _, section := range archive.Files {
		text := strings.TrimSuffix(string(section.Data), "\n")
		switch section.Name {
		case "file":
			edit.file = text
		case "old":
			edit.old = text
		case "new":
			edit.new = text
			if edit.file == "" || edit.old == "" {
				t.Fatalf("mutation %s: a section \"new\" must follow the sections \"file\" and \"old\"", name)
			}
			m.edits, edit = append(m.edits, edit), fileEdit{}
		case "caught by":
			args, failure, _ := strings.Cut(text, "\n")
			m.checks = append(m.checks, requiredFailure{strings.Fields(args), regexp.MustCompile(failure)})
		default:
			t.Fatalf("mutation %s: unknown section %q", name, section.Name)
		}
	}
	if edit != (fileEdit{}) {
		t.Fatalf("mutation %s: the last edit lacks the section \"new\"", name)
	}
	return m
}

// Overlay returns the flag that makes go build or go test apply the mutation.
func (m Mutation) Overlay(t *testing.T) string {
	t.Helper()
	sources := make(map[string]string)
	for _, edit := range m.edits {
		file := checkout.Path(t, edit.file)
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(source), edit.old); n != 1 {
			t.Fatalf("mutation %s: %q occurs %d times in %s, expected once", m.name, edit.old, n, edit.file)
		}
		sources[file] = strings.Replace(string(source), edit.old, edit.new, 1)
	}
	if len(sources) == 0 || len(sources) != len(m.edits) {
		t.Fatalf("mutation %s: expected at least one file, and each file only once", m.name)
	}
	return overlayFlag(t, sources)
}

// overlayFlag returns the flag that makes the go command compile the given sources in place of their files.
func overlayFlag(t *testing.T, sources map[string]string) string {
	t.Helper()
	write := func(name string, content []byte) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	mutated := make(map[string]string)
	for file, source := range sources {
		mutated[file] = write("mutated.go", []byte(source))
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": mutated})
	if err != nil {
		t.Fatal(err)
	}
	return "-overlay=" + write("overlay.json", overlay)
}
