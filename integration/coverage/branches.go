package coverage

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"

	"golang.org/x/tools/cover"
)

// errorBranch is the body of an if statement that runs only after an error.
type errorBranch struct {
	// file is relative to the module's root.
	file     string
	function string
	// begin and end are the positions of the body's braces.
	begin, end position
}

// position is a place in a file, as a coverage profile counts it.
type position struct{ line, column int }

func (p position) isBefore(other position) bool {
	return p.line < other.line || (p.line == other.line && p.column < other.column)
}

// errorBranches returns the error branches in the functions of a source file.
func errorBranches(file string, source []byte) ([]errorBranch, error) {
	positions := token.NewFileSet()
	syntax, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	at := func(pos token.Pos) position {
		p := positions.Position(pos)
		return position{p.Line, p.Column}
	}
	var branches []errorBranch
	for _, declaration := range syntax.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}
		for node := range ast.Preorder(function) {
			if s, ok := node.(*ast.IfStmt); ok && requiresError(s.Cond) {
				branches = append(branches, errorBranch{file, function.Name.Name, at(s.Body.Lbrace), at(s.Body.Rbrace)})
			}
		}
	}
	return branches, nil
}

// requiresError reports whether a condition is err != nil, or a conjunction with it. A disjunction does not count,
// because its body can run without an error.
func requiresError(condition ast.Expr) bool {
	e, ok := ast.Unparen(condition).(*ast.BinaryExpr)
	if !ok {
		return false
	}
	if e.Op == token.LAND {
		return requiresError(e.X) || requiresError(e.Y)
	}
	return e.Op == token.NEQ && isIdentifier(e.X, "err") && isIdentifier(e.Y, "nil")
}

func isIdentifier(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}

// wasExecuted reports whether the first block of the branch has run. The blocks must be sorted by position.
func (b errorBranch) wasExecuted(blocks []cover.ProfileBlock) bool {
	start := func(block cover.ProfileBlock) position { return position{block.StartLine, block.StartCol} }
	i := slices.IndexFunc(blocks, func(block cover.ProfileBlock) bool { return !start(block).isBefore(b.begin) })
	return i >= 0 && !b.end.isBefore(start(blocks[i])) && blocks[i].Count > 0
}
