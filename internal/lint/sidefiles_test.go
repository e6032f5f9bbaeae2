package lint

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

// TestOwnFilesAreNamedInOnePlace fails on a string that looks like the name of one of klamm's own
// files. The config keys of klamm have more than one dot.
func TestOwnFilesAreNamedInOnePlace(t *testing.T) {
	enterModuleRoot(t)
	fileName := regexp.MustCompile(`^"(.*/)?(klamm|raft)\.[a-z-]+"$`)
	listed := 0
	for _, f := range sources(t) {
		if strings.HasPrefix(f.pkg, "integration/") {
			continue // black-box tests spell the names as an operator does
		}
		for node := range ast.Preorder(f.syntax) {
			switch literal, ok := node.(*ast.BasicLit); {
			case !ok || !fileName.MatchString(literal.Value):
			case f.name == "internal/logfile/sidefile/list.go":
				listed++
			default:
				t.Errorf("%s: declare %s in internal/logfile/sidefile/list.go, and use it from there", f.positions.Position(node.Pos()), literal.Value)
			}
		}
	}
	if listed == 0 {
		t.Error("the pattern matches no name in the list")
	}
}
