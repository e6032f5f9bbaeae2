// Package manual finds pages and sections in the embedded manual, for the console and for klamm manual.
//
// Messages name a section by its path in the repository, such as docs/operate/runbook.md#a-dead-node. A test checks
// that each such path exists. The console turns them into links, and the commands put klamm manual before them.
package manual

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/klamm/klamm/docs"
)

const (
	// Index lists the pages.
	Index = "README.md"
	// MovedPages is the section that says where the pages of earlier releases are now.
	MovedPages = "reference/upgrade-steps.md#pages-that-have-moved"
)

// Page is a page of the manual.
type Page struct {
	Name  string // its path below docs
	Lines []string
}

// Read returns the page with a path below docs.
func Read(name string) (_ Page, found bool) {
	text, err := docs.Pages().ReadFile(name)
	return Page{name, strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")}, err == nil
}

// HasMoved reports whether the section MovedPages lists a page.
func HasMoved(name string) bool {
	path, anchor, _ := strings.Cut(MovedPages, "#")
	page, _ := Read(path)
	_, rows := page.Section(anchor)
	return slices.ContainsFunc(rows, func(row string) bool { return strings.HasPrefix(row, "| "+name+" |") })
}

type heading struct {
	line, level int
	text        string
}

const fence = "```"

func (p Page) headings() (all []heading) {
	inCode := false
	for i, line := range p.Lines {
		inCode = inCode != strings.HasPrefix(line, fence)
		if level, text := HeadingOf(line); level > 0 && !inCode {
			all = append(all, heading{i, level, text})
		}
	}
	return all
}

// Section returns the heading with an anchor, and the lines below it. For "" it returns the page's title.
func (p Page) Section(anchor string) (title string, lines []string) {
	all := p.headings()
	i := slices.IndexFunc(all, func(h heading) bool { return anchor == "" || AnchorOf(h.text) == anchor })
	if i < 0 {
		return "", nil
	}
	for _, next := range all[i+1:] {
		if next.level <= all[i].level {
			return all[i].text, p.Lines[all[i].line+1 : next.line]
		}
	}
	return all[i].text, p.Lines[all[i].line+1:]
}

// Resolve returns the path below docs to which a relative link of the page leads, with its anchor.
func (p Page) Resolve(link string) string {
	if strings.HasPrefix(link, "#") {
		return p.Name + link
	}
	return path.Join(path.Dir(p.Name), link)
}

// HeadingOf returns the level of a heading and its text, or 0 for another line.
func HeadingOf(line string) (level int, text string) {
	marks, text, _ := strings.Cut(line, " ")
	if marks == "" || len(marks) > 6 || strings.Trim(marks, "#") != "" {
		return 0, ""
	}
	return len(marks), text
}

// AnchorOf returns the fragment by which links name a heading.
func AnchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

// Mentions matches the path of a page in a message. Its first group is the part below docs, with the anchor.
var Mentions = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\bdocs/([\w/-]+\.md(#[\w-]+)?)`) })
