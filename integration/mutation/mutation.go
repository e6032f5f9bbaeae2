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
// `make test` checks that every mutation still applies. The soak part mutations
// runs the tests that must catch them.
package mutation

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/checkout"
	"golang.org/x/tools/txtar"
)

// Mutation is one deliberate bug.
type Mutation struct {
	name, description string
	file, old, new    string
	checks            []check
}

// check is a test run that must fail with the mutation.
type check struct {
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
	for _, section := range archive.Files {
		text := strings.TrimSuffix(string(section.Data), "\n")
		switch section.Name {
		case "file":
			m.file = text
		case "old":
			m.old = text
		case "new":
			m.new = text
		case "caught by":
			args, failure, _ := strings.Cut(text, "\n")
			m.checks = append(m.checks, check{strings.Fields(args), regexp.MustCompile(failure)})
		default:
			t.Fatalf("mutation %s: unknown section %q", name, section.Name)
		}
	}
	return m
}

// Overlay returns the flag that makes go build or go test apply the mutation.
func (m Mutation) Overlay(t *testing.T) string {
	t.Helper()
	file := checkout.Path(t, m.file)
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		t.Fatalf("mutation %s: %q occurs %d times in %s, expected once", m.name, m.old, n, m.file)
	}
	write := func(name string, content []byte) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	mutated := write("mutated.go", []byte(strings.Replace(string(source), m.old, m.new, 1)))
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {file: mutated}})
	if err != nil {
		t.Fatal(err)
	}
	return "-overlay=" + write("overlay.json", overlay)
}
