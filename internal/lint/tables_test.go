package lint

import (
	"go/ast"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/wire/problem"
)

// readTable returns the cells behind the first one of each line, by the first one. A | separates the cells.
func readTable(t *testing.T, name string) map[string][]string {
	t.Helper()
	rows := make(map[string][]string)
	for line := range strings.Lines(readText(t, name)) {
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if len(cells) < 2 || rows[cells[0]] != nil {
			t.Fatalf("%s: the line %q is incomplete or repeated", name, line)
		}
		rows[cells[0]] = cells[1:]
	}
	return rows
}

// The table's file explains the classes.
func TestEveryLimitSaysWhomItRefuses(t *testing.T) {
	enterModuleRoot(t)
	const table = "internal/lint/testdata/limits.txt"
	classes, tests := readTable(t, table), testSources(t)
	for line := range strings.Lines(readText(t, "docs/reference/limits.md") + readText(t, "internal/base/resources/README.md")) {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		if !strings.HasPrefix(line, "| ") || name == "What" {
			continue
		}
		row, isListed := classes[name]
		if !isListed {
			t.Errorf("can one application fill the limit %q, and who is then refused? Classify it in %s", name, table)
			continue
		}
		delete(classes, name)
		if slices.Contains(row, "alike") != strings.Contains(line, "alike") {
			t.Errorf("%s: the manual's row must have the word \"alike\" exactly if that is its class", name)
		}
		for _, class := range row {
			test, spares := strings.CutPrefix(class, "spares ")
			if spares && !strings.Contains(tests, "\nfunc "+test+"(") {
				t.Errorf("%s: the test %s does not exist", name, test)
			} else if !spares && !slices.Contains([]string{"own", "degrades", "alike"}, class) {
				t.Errorf("%s: the class %q is unknown", name, class)
			}
		}
	}
	for name := range classes {
		t.Errorf("the manual has no limit %q; remove it from %s", name, table)
	}
}

// testSources returns the text of all test files.
func testSources(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "bin") {
			return filepath.SkipDir
		}
		if err == nil && strings.HasSuffix(name, "_test.go") {
			all.WriteString(readText(t, name))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

var (
	nodePackages = regexp.MustCompile(`^(broker|controller|storage|metadata|raftlog|cmd/node|internal/(node|request|security))(/|$)`)
	testPackages = regexp.MustCompile(`test$|/memlog$`)
	taskName     = regexp.MustCompile(`^([rR]un|[wW]atch)([A-Z]|$)`)
)

// By the house style, background work is a function whose name begins with run, and whose first parameter is a context.
func TestEveryBackgroundTaskSaysHowHealthReportsIt(t *testing.T) {
	enterModuleRoot(t)
	const table = "internal/lint/testdata/background-tasks.txt"
	rows := readTable(t, table)
	for _, task := range backgroundTasks(t) {
		row, isListed := rows[task]
		if !isListed {
			t.Errorf("how does health show that %s makes no progress? Report it to a failure.Board, or classify it in %s", task, table)
			continue
		}
		delete(rows, task)
		for kind := range strings.FieldsSeq(row[0]) {
			if kind == "none" && len(row) < 2 {
				t.Errorf("%s: say why it needs no problem", task)
			} else if kind != "none" && !strings.Contains(problem.Kind(kind).Help(), "#") {
				t.Errorf("%s: %q is no kind of problem", task, kind)
			}
		}
	}
	for task := range rows {
		t.Errorf("there is no task %s; remove it from %s", task, table)
	}
}

func backgroundTasks(t *testing.T) (names []string) {
	for _, f := range sources(t) {
		if !nodePackages.MatchString(f.pkg) || testPackages.MatchString(f.pkg) {
			continue
		}
		for _, declaration := range f.syntax.Decls {
			fn, ok := declaration.(*ast.FuncDecl)
			if !ok || !taskName.MatchString(fn.Name.Name) || fn.Type.Params.NumFields() == 0 ||
				types.ExprString(fn.Type.Params.List[0].Type) != "context.Context" {
				continue
			}
			name := fn.Name.Name
			if fn.Recv != nil {
				receiver, _, _ := strings.Cut(types.ExprString(fn.Recv.List[0].Type), "[")
				name = strings.TrimPrefix(receiver, "*") + "." + name
			}
			names = append(names, f.pkg+" "+name)
		}
	}
	return names
}
