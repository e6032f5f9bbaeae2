package main

import (
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

func TestEachPartHasOneRow(t *testing.T) {
	rows, err := readResults(checkout.Path(t, resultsPath))
	check.NoError(t, err)
	for _, p := range parts {
		if _, found := rows[p.name]; !found {
			t.Errorf("the part %s is in the table twice, or else %s needs this row:\n%s", p.name, resultsPath, row{part: p.name, result: noResult})
		}
		delete(rows, p.name)
	}
	for name := range rows {
		t.Errorf("%s has a row for %s, which is not a part", resultsPath, name)
	}
}

// testSources returns the test files of each package, joined, by paths such as ./storage.
func testSources(t *testing.T) map[string]string {
	root, sources := checkout.Path(t), map[string]string{}
	check.NoError(t, filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && file != root && (name[0] == '.' || slices.Contains([]string{"bin", "dist", "testdata"}, name)) {
			return filepath.SkipDir
		}
		if strings.HasSuffix(file, "_test.go") {
			sources["."+strings.TrimPrefix(filepath.Dir(file), root)] += string(check.ReadFile(t, file))
		}
		return nil
	}))
	delete(sources, "./integration/soak") // This file has the texts for which the tests search.
	return sources
}

func TestEveryLongTestIsInAPart(t *testing.T) {
	longTest, testName := regexp.MustCompile(`harness\.Soak|"KLAMM_SOAK"`), regexp.MustCompile(`(?m)^func (Test\w+)\(t `)
	matches := func(pattern, test string) bool { return regexp.MustCompile(pattern).MatchString(test) }
	var steps []step
	for _, p := range parts {
		steps = append(steps, p.steps(defaultSizes)...)
	}
	var withRapid []string
	sources := testSources(t)
	for _, dir := range slices.Sorted(maps.Keys(sources)) {
		if strings.Contains(sources[dir], "rapid.Check(") {
			withRapid = append(withRapid, dir)
		}
		if !longTest.MatchString(sources[dir]) {
			continue
		}
		// A test of integration may be long through a helper, so each needs a part that runs it as it is.
		runs := func(test string) func(step) bool {
			return func(s step) bool {
				hasProfile := slices.ContainsFunc(s.env, func(variable string) bool { return strings.HasPrefix(variable, "KLAMM_PROFILE=") })
				return slices.Contains(s.packages, dir) && slices.Contains(s.env, "KLAMM_SOAK=1") && !hasProfile &&
					(test == "" || matches(s.run, test) && (s.skip == "" || !matches(s.skip, test)))
			}
		}
		if !slices.ContainsFunc(steps, runs("")) {
			t.Errorf("%s has long tests, but no part", dir)
		} else if path.Dir(dir) == "integration" {
			for _, match := range testName.FindAllStringSubmatch(sources[dir], -1) {
				if !slices.ContainsFunc(steps, runs(match[1])) {
					t.Errorf("no part runs %s of %s", match[1], dir)
				}
			}
		}
	}
	check.Equal(t, "withPropertyTests", strings.Join(withPropertyTests, " "), strings.Join(withRapid, " "))
}

func TestEachListOfKafkasTestsIsAPart(t *testing.T) {
	files := check.Glob(t, checkout.Path(t, "integration", "upstream", "parts", "*.txt"))
	if len(files) == 0 {
		t.Fatal("integration/upstream/parts has no lists")
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		if !slices.ContainsFunc(parts, func(p part) bool { return p.name == name }) {
			t.Errorf("no part is named %s", name)
		}
	}
}
