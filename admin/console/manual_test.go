package console

import (
	"html"
	"io/fs"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/manual"
	"github.com/klamm/klamm/internal/wire/problem"
)

func markupOf(t *testing.T, node g.Node) string {
	t.Helper()
	var page strings.Builder
	if err := group(node).Render(&page); err != nil {
		t.Fatal(err)
	}
	return page.String()
}

var (
	inlineTags = regexp.MustCompile(`<wbr>|</?i\b[^>]*>`)
	anyTag     = regexp.MustCompile(`<[^>]*>`)
)

// wordsOf returns the text of a page, with single spaces.
func wordsOf(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(anyTag.ReplaceAllString(inlineTags.ReplaceAllString(page, ""), " "))), " ")
}

func expectWords(t *testing.T, node g.Node, wanted ...string) {
	t.Helper()
	text := wordsOf(markupOf(t, node))
	for _, want := range wanted {
		if want, absent := strings.CutPrefix(want, "!"); strings.Contains(text, want) == absent {
			t.Errorf("%q should be there: %t; the page has %s", want, !absent, text)
		}
	}
}

func TestEveryPageOfTheManualIsServed(t *testing.T) {
	var onDisk []string
	err := fs.WalkDir(os.DirFS("../../docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			onDisk = append(onDisk, name)
		}
		return err
	})
	if err != nil || len(onDisk) < 40 {
		t.Fatalf("docs has only %v: %v", onDisk, err)
	}
	pages := map[string]string{}
	for _, name := range onDisk {
		node, err := showManual(t.Context(), query{url.Values{"page": {name}}})
		if err != nil {
			t.Fatal(err)
		}
		pages[name] = markupOf(t, node)
	}
	code, syntax := regexp.MustCompile(`(?s)<pre>.*?</pre>|<code>.*?</code>`), regexp.MustCompile("(`|\\]\\(|\\*\\*|\\|-|<p>[#|]|<p>&[lg]t;)[^<]{0,80}")
	links := regexp.MustCompile(`href="/manual\?page=([^"#]+)#([^"]+)"`)
	for name, page := range pages {
		if left := syntax.FindString(code.ReplaceAllString(page, "")); left != "" {
			t.Errorf("docs/%s has Markdown that markdown.go does not render: %s", name, left)
		}
		for _, m := range links.FindAllStringSubmatch(page, -1) {
			if target, _ := url.QueryUnescape(m[1]); !strings.Contains(pages[target], ` id="`+m[2]+`"`) {
				t.Errorf("docs/%s links to %s#%s, which the console does not show", name, target, m[2])
			}
		}
	}
	for _, name := range []string{"../go.mod", "embed.go", ".", "/health.md"} {
		if _, err := showManual(t.Context(), query{url.Values{"page": {name}}}); err == nil {
			t.Errorf("the manual has a page %q", name)
		}
	}
}

func TestEveryPathInAdviceLeadsToSteps(t *testing.T) {
	found := 0
	for _, dir := range []string{"admin", "broker", "controller", "internal"} {
		sources := os.DirFS("../../" + dir)
		err := fs.WalkDir(sources, ".", func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(sources, name)
			if !strings.Contains(string(source), "docs/") {
				return err
			}
			for _, m := range manual.Mentions().FindAllStringSubmatch(string(source), -1) {
				found++
				file, anchor, _ := strings.Cut(m[1], "#")
				p, _ := manual.Read(file)
				if _, steps := p.Section(anchor); len(steps) == 0 || !strings.Contains(markupOf(t, advice("see ("+m[0]+").")), `href="/manual?`) {
					t.Errorf("%s/%s names %s, which the console cannot show", dir, name, m[0])
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found < 20 {
		t.Errorf("only %d paths were found", found)
	}
}

func TestOverviewHasTheStepsOfEachSectionOnce(t *testing.T) {
	help := problem.BrokerDown.Help()
	h := &admin.Health{Details: []admin.Problem{{Help: help}, {Help: problem.Kind("unknown").Help()}, {Help: help}}}
	if page := markupOf(t, manualSections(h)); strings.Count(page, "<details") != 1 || strings.Count(page, "klamm broker list") != 1 {
		t.Errorf("got %s", page)
	}
	h.Details = []admin.Problem{{Help: problem.Kind("unknown").Help()}}
	if page := markupOf(t, manualSections(h)); !strings.Contains(page, `href="/manual?`) {
		t.Errorf("a problem without a section has no link: %s", page)
	}
}

func TestPathOfAnEarlierReleaseLeadsToItsNewPlace(t *testing.T) {
	page := markupOf(t, advice("see docs/troubleshooting.md#a-full-disk and docs/unknown.md"))
	if strings.Count(page, "href") != 1 || !strings.Contains(page, `href="/manual?page=reference%2Fupgrade-steps.md#pages-that-have-moved"`) {
		t.Errorf("got %s", page)
	}
	moved, err := showManual(t.Context(), query{url.Values{"page": {"reference/upgrade-steps.md"}}})
	if err != nil {
		t.Fatal(err)
	}
	expectWords(t, moved, "Pages that have moved", "troubleshooting.md Runbook")
}

func TestMarkdown(t *testing.T) {
	m := markdown{href: func(target string) string { return choose(target == "gone", "", "/"+target) }}
	for source, want := range map[string]string{
		"## A node's `ID`":                       `<h2 id="a-nodes-id">A node&#39;s <code>ID</code></h2>`,
		"**Stop [it](a).**\n[Now](gone) <b>":     `<p><strong>Stop <a href="/a">it</a>.</strong> Now &lt;b&gt;</p>`,
		"| A |\n|---|\n| `a\\|*b*` \\* |":        `<div class="sideways"><table><tr><th>A</th></tr><tr><td><code>a|*b*</code> *</td></tr></table></div>`,
		"2. a\n\n   ```sh\n   # b\n   ```\n3. c": `<ol start="2"><li><p>a</p><pre># b</pre></li><li><p>c</p></li></ol>`,
		"```\nopen":                              `<pre>open</pre>`,
	} {
		if got := markupOf(t, m.blocks(strings.Split(source, "\n"))); got != want {
			t.Errorf("%q:\n got %s\nwant %s", source, got, want)
		}
	}
}
