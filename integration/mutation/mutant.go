package mutation

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
)

// An operator is a kind of change. Its value is the last part of a mutant's ID.
type operator string

const (
	negateCondition operator = "negate"     // of an if, a for, or a case of a switch without a tag
	moveBoundary    operator = "boundary"   // < and <=, > and >=
	swapEquality    operator = "equality"   // == and !=
	swapLogic       operator = "logic"      // && and ||
	swapArithmetic  operator = "arithmetic" // + and -, * and /, += and -=, ++ and --, min and max
	swapBoolean     operator = "boolean"    // true and false
	deleteStatement operator = "delete"     // a call, assignment, send, go, defer, return, break or continue
)

type replacement struct {
	operator operator
	text     string
}

// replacements has the mutations that replace one token.
var replacements = map[string]replacement{
	"<": {moveBoundary, "<="}, "<=": {moveBoundary, "<"},
	">": {moveBoundary, ">="}, ">=": {moveBoundary, ">"},
	"==": {swapEquality, "!="}, "!=": {swapEquality, "=="},
	"&&": {swapLogic, "||"}, "||": {swapLogic, "&&"},
	"+": {swapArithmetic, "-"}, "-": {swapArithmetic, "+"},
	"*": {swapArithmetic, "/"}, "/": {swapArithmetic, "*"},
	"+=": {swapArithmetic, "-="}, "-=": {swapArithmetic, "+="},
	"++": {swapArithmetic, "--"}, "--": {swapArithmetic, "++"},
	"min": {swapArithmetic, "max"}, "max": {swapArithmetic, "min"},
	"true": {swapBoolean, "false"}, "false": {swapBoolean, "true"},
}

// A mutant is a source file with one small change. It may not compile.
type mutant struct {
	// position is where the old text starts. Its file name is relative to the module root.
	position token.Position
	operator operator
	old, new string
	source   string // of the whole file, without the change
}

// id identifies the mutant for as long as its file does not change.
func (m mutant) id() string { return fmt.Sprintf("%s:%s", m.position, m.operator) }

// mutatedSource returns the file with the change.
func (m mutant) mutatedSource() string {
	return m.source[:m.position.Offset] + m.new + m.source[m.position.Offset+len(m.old):]
}

// change shows the affected lines on one line, with the change marked as in git diff --word-diff.
func (m mutant) change() string {
	before := m.source[:m.position.Offset]
	before = before[strings.LastIndexByte(before, '\n')+1:]
	after, _, _ := strings.Cut(m.source[m.position.Offset+len(m.old):], "\n")
	marked := "[-" + m.old + "-]"
	if m.new != "" {
		marked += "{+" + m.new + "+}"
	}
	return strings.Join(strings.Fields(before+marked+after), " ")
}

// mutantsOf returns every mutant of a file. It leaves out only the statements that write a line to
// the node's log, with their arguments. The conditions around such statements are mutated.
func mutantsOf(name, source string) ([]mutant, error) {
	c := collector{files: token.NewFileSet(), source: source, negated: map[ast.Expr]bool{}}
	file, err := parser.ParseFile(c.files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	ast.Inspect(file, c.visit)
	return c.mutants, nil
}

// A collector gathers the mutants of one file.
type collector struct {
	files  *token.FileSet
	source string
	// negated holds the conditions that have a negated mutant. If such a condition is a == b, then
	// a != b would be the same mutant, and would be drawn twice as often as any other.
	negated map[ast.Expr]bool
	mutants []mutant
}

func (c *collector) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.ExprStmt:
		return !isLogging(node)
	case *ast.BlockStmt:
		c.deleteEach(node.List)
	case *ast.CaseClause:
		c.deleteEach(node.Body)
	case *ast.CommClause:
		c.deleteEach(node.Body)
	case *ast.IfStmt:
		c.negate(node.Cond)
	case *ast.ForStmt:
		if node.Cond != nil {
			c.negate(node.Cond)
		}
	case *ast.SwitchStmt:
		if node.Tag == nil {
			for _, clause := range node.Body.List {
				for _, condition := range clause.(*ast.CaseClause).List {
					c.negate(condition)
				}
			}
		}
	case *ast.BinaryExpr:
		if !c.negated[node] || replacements[node.Op.String()].operator != swapEquality {
			c.replace(node.OpPos, node.Op.String())
		}
	case *ast.AssignStmt:
		c.replace(node.TokPos, node.Tok.String())
	case *ast.IncDecStmt:
		c.replace(node.TokPos, node.Tok.String())
	case *ast.Ident:
		c.replace(node.NamePos, node.Name)
	}
	return true
}

func (c *collector) negate(condition ast.Expr) {
	c.negated[condition] = true
	c.add(condition.Pos(), negateCondition, c.text(condition), "!("+c.text(condition)+")")
}

func (c *collector) replace(at token.Pos, old string) {
	if r, ok := replacements[old]; ok {
		c.add(at, r.operator, old, r.text)
	}
}

func (c *collector) deleteEach(statements []ast.Stmt) {
	for _, statement := range statements {
		if isDeletable(statement) {
			c.add(statement.Pos(), deleteStatement, c.text(statement), "")
		}
	}
}

func (c *collector) add(at token.Pos, op operator, old, replacement string) {
	c.mutants = append(c.mutants, mutant{c.files.Position(at), op, old, replacement, c.source})
}

func (c *collector) text(node ast.Node) string {
	return c.source[c.files.Position(node.Pos()).Offset:c.files.Position(node.End()).Offset]
}

// isDeletable reports whether a statement is neither compound nor a declaration.
func isDeletable(statement ast.Stmt) bool {
	switch statement := statement.(type) {
	case *ast.ExprStmt:
		return !isLogging(statement)
	case *ast.AssignStmt:
		return statement.Tok != token.DEFINE
	case *ast.IncDecStmt, *ast.SendStmt, *ast.GoStmt, *ast.DeferStmt, *ast.ReturnStmt, *ast.BranchStmt:
		return true
	}
	return false
}

// isLogging reports whether a statement ends with zerolog's Msg.
func isLogging(statement *ast.ExprStmt) bool {
	call, ok := statement.X.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && method.Sel.Name == "Msg"
}
