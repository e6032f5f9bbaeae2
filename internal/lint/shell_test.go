package lint

import (
	"regexp"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

var shellBlock = regexp.MustCompile("(?ms)^ *```(sh|console)\n(.*?)^ *```$")

// commandsOf returns the scripts of a page. In a console block, only the lines after a prompt are commands.
func commandsOf(t *testing.T, page string) (scripts []string) {
	prompted := regexp.MustCompile(`(?m)^ *\$ ((?:.*\\\n)*.*)`)
	for _, block := range shellBlock.FindAllStringSubmatch(readText(t, page), -1) {
		if block[1] == "sh" {
			scripts = append(scripts, block[2])
			continue
		}
		for _, command := range prompted.FindAllStringSubmatch(block[2], -1) {
			scripts = append(scripts, command[1])
		}
	}
	return scripts
}

// An interactive zsh, which is the shell of a Mac, passes a comment after a command to that command. It also
// refuses a word with a question mark or a bracket that matches no file, and reads $NAME:x as a modifier.
func TestCommandsCanBePastedIntoZsh(t *testing.T) {
	enterModuleRoot(t)
	pattern, modifier := regexp.MustCompile(`\?|\[.|=.*\*`), regexp.MustCompile(`^(:[a-zA-Z]|\[)`)
	for _, page := range append(allPages(t), "integration/README.md") {
		for _, script := range commandsOf(t, page) {
			file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(script), page)
			if err != nil {
				t.Errorf("%v in:\n%s", err, script)
				continue
			}
			lines := strings.Split(script, "\n")
			for node := range syntax.Preorder(file) {
				switch node := node.(type) {
				case *syntax.Comment:
					if line := lines[node.Pos().Line()-1]; !strings.HasPrefix(strings.TrimSpace(line), "#") {
						t.Errorf("%s: a comment follows a command: %s", page, line)
					}
				case *syntax.ParamExp:
					if node.Short && modifier.MatchString(script[node.End().Offset():]) {
						t.Errorf("%s: $%s needs braces", page, node.Param.Value)
					}
				case *syntax.CallExpr:
					for _, word := range node.Args {
						if pattern.MatchString(word.Lit()) {
							t.Errorf("%s: %s needs quotes", page, word.Lit())
						}
					}
				}
			}
		}
	}
}
