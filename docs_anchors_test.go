package klamm

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestAnchorsExist checks the sections that the manual, the alerts and the program's messages name.
func TestAnchorsExist(t *testing.T) {
	const alerts, advice, troubleshooting = "deploy/monitoring/alerts.yaml", "internal/wire/problem/help.go", "docs/troubleshooting.md"
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	pages = append(pages, "README.md", "CONTRIBUTING.md")
	heading, punctuation := regexp.MustCompile(`(?m)^##+ (.*)`), regexp.MustCompile(`[^\w -]`)
	sections := func(page string) (all []string) {
		for _, match := range heading.FindAllStringSubmatch(read(page), -1) {
			all = append(all, page+"#"+strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
		}
		return all
	}
	expect := func(from, page, anchor string) {
		if !slices.Contains(sections(page), page+anchor) {
			t.Errorf("%s names %s%s, which does not exist", from, page, anchor)
		}
	}

	link := regexp.MustCompile(`\]\(([^):#]*)(#[^)]+)\)`)
	for _, page := range pages {
		for _, match := range link.FindAllStringSubmatch(read(page), -1) {
			expect(page, filepath.Join(filepath.Dir(page), cmp.Or(match[1], filepath.Base(page))), match[2])
		}
	}
	mention, files := regexp.MustCompile(`(docs/[\w-]+\.md)(#[\w-]+)`), []string{alerts}
	for _, f := range sources(t) {
		files = append(files, f.name)
	}
	for _, name := range files {
		for _, match := range mention.FindAllStringSubmatch(read(name), -1) {
			expect(name, match[1], match[2])
		}
	}
	for _, entry := range sections(troubleshooting) {
		if !strings.Contains(read(alerts), entry) {
			t.Errorf("no alert points to %s", entry)
		}
		// Health does not look at groups.
		if !strings.Contains(read(advice), entry) && !strings.HasSuffix(entry, "#a-stuck-consumer") {
			t.Errorf("health never points to %s", entry)
		}
	}
}
