package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/klamm/klamm/integration/internal/check"
)

var toolchain = fstest.MapFS{"runtime/proc.go": {Data: []byte("put(a); put(b); get()")}}

func TestEditsOfOneFileBuildOnEachOther(t *testing.T) {
	files, err := applyEdits(toolchain, checkedRelease+".3", []edit{
		{"runtime/proc.go", "put(", "seededPut(", 2},
		{"runtime/proc.go", "get()", "$; after()", 1},
	})
	check.NoError(t, err)
	if got, want := files["runtime/proc.go"], "seededPut(a); seededPut(b); get(); after()"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if files["runtime/seeded.go"] == "" {
		t.Error("package runtime gains no file")
	}
}

func TestEveryMisfitIsNamed(t *testing.T) {
	_, err := applyEdits(toolchain, "go1.99.0", []edit{
		{"runtime/proc.go", "put(", "seededPut(", 1},
		{"runtime/gone.go", "x", "y", 1},
	})
	want := "the edits were checked only with " + checkedRelease + `
runtime/proc.go has the anchor "put(" 2 times instead of 1
open runtime/gone.go: file does not exist`
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestAnotherOverlayIsMerged(t *testing.T) {
	dir := t.TempDir()
	other := filepath.Join(dir, "other.json")
	check.NoError(t, os.WriteFile(other, []byte(`{"Replace": {"/klamm/log.go": "/mutated.go"}}`), 0o644))
	check.NoError(t, write(map[string]string{"sync/mutex.go": "edited"}, "/go/src", dir, other))

	var got overlay
	check.NoError(t, json.Unmarshal(check.ReadFile(t, filepath.Join(dir, "overlay.json")), &got))
	if len(got.Replace) != 2 || got.Replace["/klamm/log.go"] != "/mutated.go" {
		t.Fatalf("the overlay replaces %v", got.Replace)
	}
	if text := string(check.ReadFile(t, got.Replace["/go/src/sync/mutex.go"])); text != "edited" {
		t.Errorf("sync/mutex.go is replaced with %q", text)
	}
}
