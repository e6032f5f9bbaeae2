package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// TestStatementsCanBeReadOnce keeps two forms out of the source that a reader easily gets wrong.
func TestStatementsCanBeReadOnce(t *testing.T) {
	enterModuleRoot(t)
	for _, f := range sources(t) {
		for _, found := range denseStatements(f.syntax) {
			t.Errorf("%s: %s", f.positions.Position(found.at), found.advice)
		}
	}
}

func TestDenseStatementsAreRecognized(t *testing.T) {
	for statement, want := range map[string][]string{
		"if l.mu.Lock(); err != nil {}":           {unrelatedHeader},
		"if a, b = 1, 2; c {}":                    {unrelatedHeader},
		"if l.a = 1; l.b > 0 {}":                  {unrelatedHeader},
		"if x := f(); ok { use(x) }":              {unrelatedHeader},
		"if ok {} else if n++; failed {}":         {unrelatedHeader},
		"switch l.mu.Lock(); { case ok: }":        {unrelatedHeader},
		"if _, err := f(); err != nil {}":         nil,
		"if l.n++; l.n > limit {}":                nil,
		"if seen[k] = true; len(seen) > limit {}": nil,
		"switch n := f(); { case n > 0: }":        nil,
		"_ = a && b || c":                         {mixedCondition},
		"_ = a || b && c || d && e":               {mixedCondition, mixedCondition},
		"_ = (a && b) || c":                       nil,
		"_ = a && (b || c)":                       nil,
	} {
		syntax, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { "+statement+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, found := range denseStatements(syntax) {
			got = append(got, found.advice)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", statement, got, want)
		}
	}
}

const (
	unrelatedHeader = "the condition does not test this statement; move it to a line of its own"
	mixedCondition  = "this condition mixes && and ||; add parentheses, or give its terms names"
)

type denseStatement struct {
	at     token.Pos
	advice string
}

func denseStatements(syntax *ast.File) (found []denseStatement) {
	for node := range ast.Preorder(syntax) {
		switch node := node.(type) {
		case *ast.IfStmt:
			if node.Init != nil && !isTested(node.Init, node.Cond) {
				found = append(found, denseStatement{node.Init.Pos(), unrelatedHeader})
			}
		case *ast.SwitchStmt:
			if node.Init != nil && !isTested(node.Init, conditionsOf(node)...) {
				found = append(found, denseStatement{node.Init.Pos(), unrelatedHeader})
			}
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{node.X, node.Y} {
				if inner, ok := operand.(*ast.BinaryExpr); ok && node.Op == token.LOR && inner.Op == token.LAND {
					found = append(found, denseStatement{inner.Pos(), mixedCondition})
				}
			}
		}
	}
	return found
}

func conditionsOf(s *ast.SwitchStmt) (conditions []ast.Expr) {
	if s.Tag != nil {
		conditions = append(conditions, s.Tag)
	}
	for _, clause := range s.Body.List {
		conditions = append(conditions, clause.(*ast.CaseClause).List...)
	}
	return conditions
}

// isTested reports whether one of the conditions mentions something that a statement assigns.
func isTested(statement ast.Stmt, conditions ...ast.Expr) bool {
	var targets []ast.Expr
	switch statement := statement.(type) {
	case *ast.AssignStmt:
		targets = statement.Lhs
	case *ast.IncDecStmt:
		targets = []ast.Expr{statement.X}
	}
	assigned := make(map[string]bool)
	for _, target := range targets {
		if element, ok := target.(*ast.IndexExpr); ok {
			target = element.X
		}
		assigned[types.ExprString(target)] = true
	}
	for _, condition := range conditions {
		for node := range ast.Preorder(condition) {
			if expr, ok := node.(ast.Expr); ok && assigned[types.ExprString(expr)] {
				return true
			}
		}
	}
	return false
}
