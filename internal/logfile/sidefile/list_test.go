package sidefile

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// declared returns the place of each file. It reads the source, so no declaration can be left out.
func declared(t *testing.T) map[string]Place {
	t.Helper()
	source := readText(t, "list.go")
	places := map[string]Place{}
	for _, m := range regexp.MustCompile(`(\w+) +Place = "(.+)"`).FindAllStringSubmatch(source, -1) {
		places[m[1]] = Place(m[2])
	}
	files := map[string]Place{}
	for _, m := range regexp.MustCompile(`File\{"(.+)", (\w+)\}`).FindAllStringSubmatch(source, -1) {
		files[m[1]] = places[m[2]]
	}
	if n := strings.Count(source, "File{"); n != len(files) || files[Voted.Name] != Voted.In {
		t.Fatalf("list.go has %d declarations, but these are the distinct names: %v", n, files)
	}
	return files
}

func TestManualDescribesEachFile(t *testing.T) {
	_, section, _ := strings.Cut(readText(t, "../../../docs/internals/formats.md"), "\n## klamm's own files\n")
	section, _, _ = strings.Cut(section, "\n## ")
	files := declared(t)
	// The columns are the name, the place, the meaning and the effect of a deletion.
	row := regexp.MustCompile("(?m)^\\| `([^`]+)` \\| ([^|]+) \\| [^|]+ \\| [^|]+ \\|$")
	for _, m := range row.FindAllStringSubmatch(section, -1) {
		if name, place := m[1], Place(m[2]); files[name] != place {
			t.Errorf("docs/internals/formats.md has %s in %q, but the list has it in %q", name, place, files[name])
		}
		delete(files, m[1])
	}
	if len(files) > 0 {
		t.Errorf("docs/internals/formats.md has no complete row for %v", slices.Sorted(maps.Keys(files)))
	}
}
