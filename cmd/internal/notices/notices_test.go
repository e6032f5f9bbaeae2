package notices

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"
)

// sources returns a GOROOT and a module cache with a few modules.
func sources(t *testing.T) sourceDirs {
	t.Helper()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"go/LICENSE": "the licence of Go",
		"go/PATENTS": "the patents of Go",
		"mod/example.com/!upper@v1.0.0/LICENSE.txt":      "Mozilla Public License, version 2.0",
		"mod/example.com/plain@v2.0.0/COPYING":           "the plain licence",
		"mod/example.com/plain@v2.0.0/NOTICE":            "the plain notice",
		"mod/example.com/plain@v2.0.0/copied/LICENSE":    "the licence of copied code",
		"mod/example.com/plain@v2.0.0/license.go":        "unwanted code",
		"mod/example.com/plain@v2.0.0/testdata/LICENSE":  "unwanted test data",
		"mod/example.com/unlicensed@v1.0.0/NOTICE":       "a notice",
		"mod/example.com/unlicensed@v1.0.0/part/LICENSE": "the licence of a part",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	return sourceDirs{GOROOT: filepath.Join(root, "go"), GOMODCACHE: filepath.Join(root, "mod")}
}

func build(modules ...*debug.Module) *debug.BuildInfo {
	return &debug.BuildInfo{GoVersion: "go1.26.1", Deps: modules}
}

func TestEachModuleOfAllBinariesAppearsOnce(t *testing.T) {
	plain := &debug.Module{Path: "example.com/plain", Version: "v2.0.0"}
	replaced := &debug.Module{Path: "example.com/unwanted", Version: "v0.1.0", Replace: &debug.Module{Path: "example.com/Upper", Version: "v1.0.0"}}
	text, err := sources(t).notices([]*debug.BuildInfo{build(plain), build(plain, replaced)})
	if err != nil {
		t.Fatal(err)
	}
	for part, want := range map[string]int{
		"\nGo 1.26.1\n": 1, "the licence of Go": 1, "the patents of Go": 1,
		"\nexample.com/plain v2.0.0\n": 1, "the plain licence": 1, "the plain notice": 1, "the licence of copied code": 1,
		"Its source code": 1, "/example.com/!upper/@v/v1.0.0.zip": 1, "unwanted": 0,
	} {
		if got := strings.Count(text, part); got != want {
			t.Errorf("%q appears %d times, want %d, in:\n%s", part, got, want, text)
		}
	}
}

func TestModuleWithoutALicenceIsAnError(t *testing.T) {
	for _, path := range []string{"example.com/unlicensed", "example.com/absent"} {
		_, err := sources(t).notices([]*debug.BuildInfo{build(&debug.Module{Path: path, Version: "v1.0.0"})})
		if err == nil || !strings.Contains(err.Error(), "module "+path+" v1.0.0") {
			t.Errorf("%s: got %v, want an error that names the module", path, err)
		}
	}
}

func TestTextReadsARealBinary(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if text, err := Text(self); err != nil || !strings.Contains(text, "The Go Authors") {
		t.Errorf("got %q, %v; want the licence of Go", text, err)
	}
	if _, err := Text(self, "notices.go"); err == nil || !strings.Contains(err.Error(), "notices.go") {
		t.Errorf("got %v for a file that is no binary", err)
	}
}
