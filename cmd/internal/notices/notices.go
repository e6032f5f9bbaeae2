// Package notices collects the licence texts that must accompany klamm's binaries. It reads the
// modules from a binary's build information and their texts from the module cache, so it runs
// where the binary was built. The binary itself does not import it.
package notices

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

const preface = `Third-party notices

klamm contains the software and data below, each under its own terms. These
terms do not cover klamm's own code.
`

// CABundle is what to append to the notices of a release file that contains Mozilla's CAs.
var CABundle = heading("Mozilla's CA certificates") + `
The file ca-certificates.crt is derived from certdata.txt of Mozilla's NSS, by
way of the Go module golang.org/x/crypto/x509roots/fallback. It is subject to
the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/
Source: https://hg.mozilla.org/mozilla-central/raw-file/tip/security/nss/lib/ckfw/builtins/certdata.txt
`

// suffixPackage embeds data whose licence is not among the files of its module.
const suffixPackage = "golang.org/x/net/publicsuffix"

var suffixList = heading("The Public Suffix List") + `
The package ` + suffixPackage + ` contains the Public Suffix List. It is
subject to the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/
Source: https://publicsuffix.org/list/effective_tld_names.dat
`

// Text returns the notices of Go and of all modules that the binaries link. It fails if a module
// has no licence file.
func Text(binaries ...string) (string, error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return "", fmt.Errorf("run go env: %w", err)
	}
	var dirs sourceDirs
	if err := json.Unmarshal(out, &dirs); err != nil {
		return "", fmt.Errorf("read the output of go env: %w", err)
	}
	var builds []*debug.BuildInfo
	data := ""
	for _, binary := range binaries {
		content, err := os.ReadFile(binary)
		if err != nil {
			return "", err
		}
		build, err := buildinfo.Read(bytes.NewReader(content))
		if err != nil {
			return "", fmt.Errorf("read the modules of %s: %w", binary, err)
		}
		builds = append(builds, build)
		// The build information lists no packages, but even a stripped binary names its functions.
		if bytes.Contains(content, []byte(suffixPackage+".")) {
			data = suffixList
		}
	}
	code, err := dirs.notices(builds)
	if err != nil {
		return "", err
	}
	return preface + code + data, nil
}

// sourceDirs are the directories from which Go builds, by the names of their variables.
type sourceDirs struct{ GOROOT, GOMODCACHE string }

// notices has one section for each version of Go and of a module, sorted by name.
func (d sourceDirs) notices(builds []*debug.BuildInfo) (string, error) {
	sections := make(map[string]string)
	for _, build := range builds {
		var err error
		if sections["Go "+strings.TrimPrefix(build.GoVersion, "go")], err = d.goNotice(); err != nil {
			return "", err
		}
		for _, module := range build.Deps {
			if module.Replace != nil {
				module = module.Replace
			}
			name := module.Path + " " + module.Version
			if sections[name], err = d.moduleNotice(module); err != nil {
				return "", fmt.Errorf("module %s: %w", name, err)
			}
		}
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		text.WriteString(heading(name) + sections[name])
	}
	return text.String(), nil
}

func heading(name string) string {
	rule := strings.Repeat("=", 78)
	return "\n" + rule + "\n" + name + "\n" + rule + "\n"
}

// goNotice covers the runtime and the standard library, with the modules that it vendors.
func (d sourceDirs) goNotice() (string, error) {
	// Some distributions move these files out of GOROOT. A vendored module has the same two.
	for _, dir := range []string{d.GOROOT, filepath.Join(d.GOROOT, "src/vendor/golang.org/x/crypto")} {
		if text, err := quote(os.DirFS(dir), []string{"LICENSE", "PATENTS"}); err == nil {
			return text, nil
		}
	}
	return "", fmt.Errorf("%s lacks the files LICENSE and PATENTS; build with a Go release from go.dev", d.GOROOT)
}

var (
	licenceName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)([-._].*)?$`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|patents|copyright)([-._].*)?$`)
	upperCase   = regexp.MustCompile(`[A-Z]`)
)

// moduleNotice includes the files in subdirectories, which cover code that the module has copied.
func (d sourceDirs) moduleNotice(module *debug.Module) (string, error) {
	dir := filepath.Join(d.GOMODCACHE, escape(module.Path+"@"+module.Version))
	files := os.DirFS(dir)
	var names []string
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == "testdata":
			return fs.SkipDir
		case entry.IsDir() || path.Ext(name) == ".go":
		case licenceName.MatchString(entry.Name()) || noticeName.MatchString(entry.Name()):
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("read %s: %w", dir, err)
	}
	if !slices.ContainsFunc(names, licenceName.MatchString) {
		return "", fmt.Errorf("%s has no licence file, so the module may not be distributed; use another module or version", dir)
	}
	text, err := quote(files, names)
	if strings.Contains(text, "Mozilla Public License") {
		text = fmt.Sprintf("\nThis module is used without changes. Its source code is available at\nhttps://proxy.golang.org/%s/@v/%s.zip\n%s",
			escape(module.Path), escape(module.Version), text)
	}
	return text, err
}

// escape writes a path or version as the module cache and the proxy protocol do.
func escape(name string) string {
	return upperCase.ReplaceAllStringFunc(name, func(letter string) string { return "!" + strings.ToLower(letter) })
}

// quote returns the content of each file below its name.
func quote(files fs.FS, names []string) (string, error) {
	var text strings.Builder
	for _, name := range names {
		content, err := fs.ReadFile(files, name)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&text, "\n--- %s ---\n\n%s\n", name, bytes.Trim(content, "\r\n"))
	}
	return text.String(), nil
}
