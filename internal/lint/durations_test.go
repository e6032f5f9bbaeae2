package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// A count of units usually comes from a configuration or a request, and a plain product overflows at 292 years.
func TestCountsBecomeDurationsWithoutOverflow(t *testing.T) {
	enterModuleRoot(t)
	for _, f := range sources(t) {
		if strings.HasPrefix(f.pkg, "integration") {
			continue
		}
		for node := range ast.Preorder(f.syntax) {
			if isPlainProductOfUnit(node) {
				t.Errorf("%s: this product can overflow; use saturate.Duration or saturate.Millis", f.positions.Position(node.Pos()))
			}
		}
	}
}

func TestPlainProductsOfUnitsAreRecognized(t *testing.T) {
	for text, want := range map[string]bool{
		"time.Duration(minutes) * time.Minute":     true,
		"time.Millisecond * time.Duration(ms)":     true,
		"3 * time.Duration(ms) * time.Millisecond": true,
		"5 * time.Minute":                          false,
		"time.Duration(len(peers)) * pause":        false,
		"time.Second / time.Duration(rate)":        false,
	} {
		expr, err := parser.ParseExpr(text)
		if err != nil || isPlainProductOfUnit(expr) != want {
			t.Errorf("%s: want %v; error: %v", text, want, err)
		}
	}
}

func isPlainProductOfUnit(node ast.Node) bool {
	all := factors(node)
	return slices.ContainsFunc(all, func(factor string) bool { return strings.HasPrefix(factor, "time.Duration(") }) &&
		slices.ContainsFunc(all, func(factor string) bool {
			return slices.Contains([]string{"time.Millisecond", "time.Second", "time.Minute", "time.Hour"}, factor)
		})
}

// factors returns the texts of a product's factors, or nil for any other node.
func factors(node ast.Node) (all []string) {
	product, ok := node.(*ast.BinaryExpr)
	if !ok || product.Op != token.MUL {
		return nil
	}
	for _, operand := range []ast.Expr{product.X, product.Y} {
		all = append(append(all, factors(operand)...), types.ExprString(operand))
	}
	return all
}
