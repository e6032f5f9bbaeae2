package lint

import (
	"flag"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "rewrite "+exportedList+", or the figures of README.md")

// exportedList has a line for each package and for each type with members, followed by their names.
const exportedList = "internal/lint/testdata/exported-names.txt"

// TestExportedNamesAreListed keeps the public API from growing unnoticed, because a released name
// can never be removed. scripts/apidiff checks that the released names remain.
func TestExportedNamesAreListed(t *testing.T) {
	enterModuleRoot(t)
	text, err := os.ReadFile(exportedList)
	if err != nil {
		t.Fatal(err)
	}
	found := exportedNames(sources(t))
	if !*rewrite {
		for _, problem := range compareExported(string(text), found) {
			t.Errorf("%s; if that is intended, run go test ./internal/lint -run TestExportedNamesAreListed -rewrite", problem)
		}
		return
	}
	var list strings.Builder
	for _, owner := range slices.Sorted(maps.Keys(found)) {
		list.WriteString(owner + " " + strings.Join(slices.Sorted(maps.Keys(found[owner])), " ") + "\n")
	}
	if err := os.WriteFile(exportedList, []byte(list.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestAddedAndRemovedNamesAreReported(t *testing.T) {
	found := map[string]map[string]bool{"broker": {"Kept": true, "Added": true}}
	want := []string{
		"broker.Removed is in " + exportedList + ", but is not exported",
		"broker.Added is newly exported",
	}
	if got := compareExported("broker Kept Removed\n", found); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// compareExported returns the differences between the list and the names found.
func compareExported(list string, found map[string]map[string]bool) (problems []string) {
	listed := make(map[string]bool)
	for line := range strings.Lines(list) {
		owner, names, _ := strings.Cut(line, " ")
		for name := range strings.FieldsSeq(names) {
			listed[owner+"."+name] = true
			if !found[owner][name] {
				problems = append(problems, fmt.Sprintf("%s.%s is in %s, but is not exported", owner, name, exportedList))
			}
		}
	}
	for owner, names := range found {
		for name := range names {
			if !listed[owner+"."+name] {
				problems = append(problems, fmt.Sprintf("%s.%s is newly exported", owner, name))
			}
		}
	}
	return problems
}

// exportedNames returns what other modules can refer to, by package or by package.Type.
func exportedNames(files []file) map[string]map[string]bool {
	declared, exposed := declarations(files)
	var collect func(owner string, names map[string]bool)
	collect = func(owner string, names map[string]bool) {
		maps.Copy(names, declared[owner])
		for _, source := range exposed[owner] {
			collect(source, names)
		}
	}
	found := make(map[string]map[string]bool)
	for owner := range declared {
		names := make(map[string]bool)
		if collect(owner, names); isPublic(owner) && len(names) > 0 {
			found[owner] = names
		}
	}
	return found
}

func isPublic(owner string) bool {
	pkg, typeName, isType := strings.Cut(owner, ".")
	return !slices.Contains(strings.Split(pkg, "/"), "internal") && (!isType || ast.IsExported(typeName))
}

// declarations returns the exported names of all packages and types. exposed holds the unexported or
// internal types that a type embeds or is defined as, and whose members it therefore exposes.
func declarations(files []file) (declared map[string]map[string]bool, exposed map[string][]string) {
	declared, exposed = make(map[string]map[string]bool), make(map[string][]string)
	for _, f := range files {
		if f.syntax.Name.Name == "main" {
			continue
		}
		pkg := strings.Replace(f.pkg, ".", "klamm", 1)
		add := func(typeName, name string) {
			owner := strings.TrimSuffix(pkg+"."+typeName, ".")
			if declared[owner] == nil {
				declared[owner] = make(map[string]bool)
			}
			if ast.IsExported(name) {
				declared[owner][name] = true
			}
		}
		expose := func(typeName string, typ ast.Expr) {
			source := pkg + "." + baseName(typ)
			if qualifier, _, ok := strings.Cut(strings.TrimPrefix(types.ExprString(typ), "*"), "."+baseName(typ)); ok {
				imports := f.imports()
				i := slices.IndexFunc(imports, func(p string) bool { return strings.HasPrefix(p, module) && path.Base(p) == qualifier })
				if i < 0 {
					return
				}
				source = strings.TrimPrefix(imports[i], module) + "." + baseName(typ)
			}
			if add(typeName, ""); !isPublic(source) {
				exposed[pkg+"."+typeName] = append(exposed[pkg+"."+typeName], source)
			}
		}
		ast.Inspect(f.syntax, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.FuncDecl:
				if n.Recv == nil {
					add("", n.Name.Name)
				} else {
					add(baseName(n.Recv.List[0].Type), n.Name.Name)
				}
			case *ast.ValueSpec:
				for _, name := range n.Names {
					add("", name.Name)
				}
			case *ast.TypeSpec:
				add("", n.Name.Name)
				switch n.Type.(type) {
				case *ast.Ident, *ast.SelectorExpr:
					expose(n.Name.Name, n.Type)
				}
				for _, member := range members(n.Type) {
					if member.Names == nil {
						add(n.Name.Name, baseName(member.Type))
						expose(n.Name.Name, member.Type)
					}
					for _, name := range member.Names {
						add(n.Name.Name, name.Name)
					}
				}
			}
			return false
		})
	}
	return declared, exposed
}

func members(typ ast.Expr) []*ast.Field {
	switch t := typ.(type) {
	case *ast.StructType:
		return t.Fields.List
	case *ast.InterfaceType:
		return t.Methods.List
	}
	return nil
}

// baseName returns T for *pkg.T[P].
func baseName(typ ast.Expr) string {
	name, _, _ := strings.Cut(types.ExprString(typ), "[")
	return name[strings.LastIndexAny(name, "*.")+1:]
}
