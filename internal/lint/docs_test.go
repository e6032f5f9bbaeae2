package lint

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	manualIndex = "docs/README.md"
	runbook     = "docs/operate/runbook.md"
)

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pagesIn returns the pages in the folders of docs that match a pattern.
func pagesIn(t *testing.T, folder string) []string {
	t.Helper()
	pages, err := filepath.Glob("docs/" + folder + "/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("docs/%s has no pages: %v", folder, err)
	}
	return pages
}

func allPages(t *testing.T) []string {
	return append(pagesIn(t, "*"), manualIndex, "README.md", "CONTRIBUTING.md", "SECURITY.md",
		"admin/console/README.md", "broker/internal/backup/README.md", "broker/internal/mirror/README.md", "broker/internal/tier/README.md",
		"deploy/helm/README.md", "internal/base/resources/README.md", "storage/README.md", "storage/deletions.md", "integration/sim/invariants.md",
		"integration/compare/README.md", "integration/compare/results.md",
		"integration/oracle/README.md", "integration/oracle/differences.md", "integration/upstream/README.md")
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	headingLine = regexp.MustCompile(`(?m)^##+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
	linkTarget  = regexp.MustCompile(`\]\(([^):#]*)(#[^)]+)?\)`)
)

// prose returns a page without its code blocks.
func prose(t *testing.T, page string) string {
	return codeBlock.ReplaceAllString(readText(t, page), "")
}

// anchors returns the fragments of a page's sections, each with its "#".
func anchors(t *testing.T, page string) (all []string) {
	for _, match := range headingLine.FindAllStringSubmatch(prose(t, page), -1) {
		all = append(all, "#"+strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
	}
	return all
}

// expectTarget checks that a file exists and, unless anchor is empty, has that section exactly once.
func expectTarget(t *testing.T, from, file, anchor string) {
	t.Helper()
	if _, err := os.Stat(file); err != nil {
		t.Errorf("%s names %s, which does not exist", from, file)
		return
	}
	if anchor == "" {
		return
	}
	if matches := slices.DeleteFunc(anchors(t, file), func(a string) bool { return a != anchor }); len(matches) != 1 {
		t.Errorf("%s names %s%s, which exists %d times", from, file, anchor, len(matches))
	}
}

func TestLinksResolve(t *testing.T) {
	enterModuleRoot(t)
	found := 0
	for _, page := range allPages(t) {
		for _, match := range linkTarget.FindAllStringSubmatch(prose(t, page), -1) {
			found++
			expectTarget(t, page, path.Join(path.Dir(page), cmp.Or(match[1], path.Base(page))), match[2])
		}
	}
	if found < 200 {
		t.Errorf("only %d links were found", found)
	}
}

func TestPagesNameFilesThatExist(t *testing.T) {
	enterModuleRoot(t)
	quoted := regexp.MustCompile("`([a-z.]+/[a-zA-Z0-9_./-]+)`")
	for _, page := range append(pagesIn(t, "*"), manualIndex, "README.md", "CONTRIBUTING.md") {
		for _, match := range quoted.FindAllStringSubmatch(prose(t, page), -1) {
			if !strings.HasPrefix(match[1], "bin/") {
				expectTarget(t, page, match[1], "")
			}
		}
	}
}

// TestPathsInMessagesResolve covers the program's messages and comments, the alerts, the chart and
// the packages.
func TestPathsInMessagesResolve(t *testing.T) {
	enterModuleRoot(t)
	var files []string
	for _, f := range sources(t) {
		files = append(files, f.name)
	}
	err := filepath.WalkDir("deploy", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	mention := regexp.MustCompile(`\b(docs/[\w/-]+\.md)(#[\w-]+)?`)
	for _, name := range files {
		for _, match := range mention.FindAllStringSubmatch(readText(t, name), -1) {
			expectTarget(t, name, match[1], match[2])
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	enterModuleRoot(t)
	index := readText(t, manualIndex)
	for _, page := range pagesIn(t, "*") {
		if !strings.Contains(index, "]("+strings.TrimPrefix(page, "docs/")+")") {
			t.Errorf("%s does not list %s", manualIndex, page)
		}
	}
}

// The messages, alerts and packages of the releases name these pages.
func TestManualSaysWhereReleasedPagesHaveGone(t *testing.T) {
	enterModuleRoot(t)
	const released = `architecture authorization backup bug-reports cli client-faults compaction compatibility configs console disks
		durability embedding failover fsck groups health install kubernetes limits metadata metrics migration performance quorum quotas
		recovery rotation sasl secrets security share-groups testing tiered-storage tls transactions troubleshooting upgrading`
	const page = "docs/reference/upgrade-steps.md"
	_, moved, _ := strings.Cut(readText(t, page), "\n## Pages that have moved\n")
	for name := range strings.FieldsSeq(released) {
		if !strings.Contains(moved, "\n| "+name+".md | [") {
			t.Errorf("%s does not say where %s.md has gone", page, name)
		}
	}
}

// The list has the paths in the messages, alerts and packages of the releases since bfd54c24.
func TestPathsThatAReleasePrintsResolve(t *testing.T) {
	enterModuleRoot(t)
	const list = "internal/lint/testdata/released-paths.txt"
	for target := range strings.FieldsSeq(readText(t, list)) {
		file, _, _ := strings.Cut(target, "#")
		expectTarget(t, list, file, strings.TrimPrefix(target, file))
	}
}

// A longer manual is read less. Make room for a new page by cutting what an error message or the help explains.
// Generated text is only looked up, so it does not count.
func TestManualStaysShort(t *testing.T) {
	enterModuleRoot(t)
	for limit, pages := range map[int][]string{
		25_000: slices.Concat(pagesIn(t, "start"), pagesIn(t, "develop"), pagesIn(t, "operate")),
		72_000: append(pagesIn(t, "*"), manualIndex, "README.md"),
	} {
		words := 0
		for _, page := range pages {
			written, _, _ := strings.Cut(readText(t, page), "<!-- Generated from ")
			words += len(strings.Fields(written))
		}
		if words > limit {
			t.Errorf("%d pages from %s on have %d words; the limit is %d", len(pages), pages[0], words, limit)
		}
	}
}
