package manual

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/klamm/klamm/docs"
)

// command prints the section whose path follows it.
const command = "klamm manual "

// WithCommand puts the command that prints a section before each path of the manual in a message. A user who has only
// the binary or an image has no such file. A path that is quoted, or part of a longer one, is the user's own.
func WithCommand(message string) string {
	var text strings.Builder
	done := 0
	for _, at := range Mentions().FindAllStringIndex(message, -1) {
		before := message[:at[0]]
		beginsWord := before == "" || strings.ContainsAny(before[len(before)-1:], " (\n")
		if _, err := Text(message[at[0]:at[1]]); err == nil && beginsWord && !strings.HasSuffix(before, command) {
			text.WriteString(before[done:] + command)
			done = at[0]
		}
	}
	return text.String() + message[done:]
}

// Text returns a page or a section for a terminal. The target is a path as messages have it. It may lack docs/, .md and
// the folder, or be only the heading of a section, as long as one place fits.
func Text(target string) (string, error) {
	name, anchor, hasAnchor := strings.Cut(strings.TrimPrefix(strings.TrimRight(target, ".,;)"), "docs/"), "#")
	name, anchor = strings.TrimSuffix(name, ".md"), AnchorOf(anchor)
	pages := pagesNamed(name)
	found := withSection(pages, anchor)
	switch {
	case len(found) > 0:
	case HasMoved(name+".md") && (len(pages) == 0 || strings.Contains(target, ".md")):
		return Text(MovedPages)
	case len(pages) > 0:
		return "", fmt.Errorf("%s has no section %q; it has %s", pages[0].Name, anchor, strings.Join(pages[0].anchors(), ", "))
	case !hasAnchor:
		anchor = AnchorOf(name)
		found = withSection(pagesNamed(""), anchor)
	}
	switch {
	case len(found) == 0 || (len(pages) == 0 && anchor == ""):
		return "", fmt.Errorf("the manual has no page or section %q; klamm manual lists the pages", target)
	case len(found) > 1:
		var choices []string
		for _, p := range found {
			choices = append(choices, strings.TrimSuffix(p.Name+"#"+anchor, "#"))
		}
		return "", fmt.Errorf("%q fits several places; name one of %s", target, strings.Join(choices, ", "))
	}
	return found[0].text(anchor), nil
}

// pagesNamed takes a path or a file's name, without the extension. For "" it returns all pages.
func pagesNamed(name string) (pages []Page) {
	if p, found := Read(name + ".md"); found {
		return []Page{p}
	}
	all, _ := fs.Glob(docs.Pages(), "*/*.md") // the pattern is valid
	for _, file := range all {
		if name == "" || path.Base(file) == name+".md" {
			p, _ := Read(file)
			pages = append(pages, p)
		}
	}
	return pages
}

func withSection(pages []Page, anchor string) (found []Page) {
	for _, p := range pages {
		if title, _ := p.Section(anchor); title != "" {
			found = append(found, p)
		}
	}
	return found
}

func (p Page) anchors() (all []string) {
	for _, h := range p.headings() {
		if h.level == 2 {
			all = append(all, AnchorOf(h.text))
		}
	}
	return all
}

// text keeps the Markdown, except that each link shows the path which klamm manual takes.
func (p Page) text(anchor string) string {
	title, lines := p.Section(anchor)
	link := regexp.MustCompile(`!?\[([^\[\]]+)\]\(([^)]+)\)`)
	var text strings.Builder
	text.WriteString("# " + title + "\n")
	inCode := false
	for _, line := range lines {
		inCode = inCode != strings.HasPrefix(line, fence)
		if !inCode {
			line = link.ReplaceAllStringFunc(line, func(match string) string {
				parts := link.FindStringSubmatch(match)
				if !strings.Contains(parts[2], "://") {
					parts[2] = path.Join("docs", p.Resolve(parts[2]))
				}
				return parts[1] + " (" + parts[2] + ")"
			})
		}
		text.WriteString(line + "\n")
	}
	return strings.TrimRight(text.String(), "\n") + "\n"
}
