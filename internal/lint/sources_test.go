// Package lint checks the source and the manual: the layers, the exported names, the fields of the
// data path's types, the names of klamm's own files, and the links. It consists of tests.
package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/klamm/klamm/"

// enterModuleRoot lets a test name files as the manual does. TestMain cannot do this for all tests,
// because Go's test cache would miss the change of directory, and then watch the wrong files.
func enterModuleRoot(t *testing.T) { t.Chdir("../..") }

// file is a source file other than a test.
type file struct {
	name, pkg string
	syntax    *ast.File
	positions *token.FileSet
}

func (f file) imports() []string {
	var paths []string
	for _, spec := range f.syntax.Imports {
		p, _ := strconv.Unquote(spec.Path.Value)
		paths = append(paths, p)
	}
	return paths
}

func sources(t *testing.T) []file {
	t.Helper()
	var files []file
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" || entry.Name() == "bin"):
			return filepath.SkipDir
		case entry.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		positions := token.NewFileSet()
		syntax, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file{name: name, pkg: path.Dir(filepath.ToSlash(name)), syntax: syntax, positions: positions})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatal("no sources found")
	}
	return files
}
