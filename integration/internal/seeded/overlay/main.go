package main

import (
	"embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/version"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

//go:embed added
var added embed.FS

// overlay is the format of go's -overlay flag.
type overlay struct {
	Replace map[string]string
}

func main() {
	merged := flag.String("merge", "", "add the replacements of the overlay in this `file`")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: overlay [-merge FILE] GOROOT DIR")
		os.Exit(2)
	}
	src := filepath.Join(flag.Arg(0), "src")
	files, err := applyEdits(os.DirFS(src), runtime.Version(), edits)
	if err != nil {
		fmt.Fprintf(os.Stderr, "The simulation's overlay does not fit %s:\n%v\n", runtime.Version(), err)
		fmt.Fprintln(os.Stderr, "integration/internal/seeded/overlay/doc.go says how to adapt it.")
		os.Exit(1)
	}
	if err := write(files, src, flag.Arg(1), *merged); err != nil {
		fmt.Fprintln(os.Stderr, "write the simulation's overlay:", err)
		os.Exit(1)
	}
}

// applyEdits returns the new text of each file, by its path in src. Its error names all that does not fit.
func applyEdits(src fs.FS, release string, edits []edit) (map[string]string, error) {
	var misfits []error
	if version.Lang(release) != checkedRelease {
		misfits = append(misfits, fmt.Errorf("the edits were checked only with %s", checkedRelease))
	}
	files := map[string]string{}
	for _, e := range edits {
		text, isRead := files[e.file]
		if !isRead {
			data, err := fs.ReadFile(src, e.file)
			if err != nil {
				misfits = append(misfits, err)
				continue
			}
			text = string(data)
		}
		if n := strings.Count(text, e.anchor); n != e.count {
			misfits = append(misfits, fmt.Errorf("%s has the anchor %q %d times instead of %d", e.file, e.anchor, n, e.count))
		}
		files[e.file] = strings.ReplaceAll(text, e.anchor, strings.ReplaceAll(e.replacement, "$", e.anchor))
	}
	for pkg, name := range additions {
		text, err := added.ReadFile("added/" + name)
		misfits = append(misfits, err)
		files[pkg+"/seeded.go"] = string(text)
	}
	return files, errors.Join(misfits...)
}

// write puts the files and overlay.json into dir. merged names an overlay to include, or is empty.
func write(files map[string]string, src, dir, merged string) error {
	result := overlay{Replace: map[string]string{}}
	if merged != "" {
		data, err := os.ReadFile(merged)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(data, &result); err != nil {
			return fmt.Errorf("%s: %w", merged, err)
		}
	}
	for name, text := range files {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
		result.Replace[filepath.Join(src, name)] = path
	}
	data, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), data, 0o644)
}
