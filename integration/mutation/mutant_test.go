package mutation

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func mutantsOfBody(t *testing.T, body string) []mutant {
	t.Helper()
	mutants, err := mutantsOf("p/f.go", "package p\n\nfunc f() {\n"+body+"\n}\n")
	check.NoError(t, err)
	return mutants
}

func TestEachOperatorChangesOnePlace(t *testing.T) {
	for body, want := range map[string][]string{
		"if a < b {\n}":                        {"if [-a < b-]{+!(a < b)+} {", "if a [-<-]{+<=+} b {"},
		"if a == b {\n}":                       {"if [-a == b-]{+!(a == b)+} {"},
		"for ok {\n}":                          {"for [-ok-]{+!(ok)+} {"},
		"for {\nbreak\n}":                      {"[-break-]"},
		"switch {\ncase a:\n}":                 {"case [-a-]{+!(a)+}:"},
		"switch x {\ncase a:\n}":               nil,
		"x := a != b || c":                     {"x := a != b [-||-]{+&&+} c", "x := a [-!=-]{+==+} b || c"},
		"x := min(a-b, -c)":                    {"x := [-min-]{+max+}(a-b, -c)", "x := min(a[---]{+++}b, -c)"},
		"x := *a * b":                          {"x := *a [-*-]{+/+} b"},
		"x += a":                               {"[-x += a-]", "x [-+=-]{+-=+} a"},
		"x++":                                  {"[-x++-]", "x[-++-]{+--+}"},
		"return true":                          {"[-return true-]", "return [-true-]{+false+}"},
		"defer g(a,\nb)":                       {"[-defer g(a, b)-]"},
		"select {\ncase c <- 1:\ng()\n}":       {"[-g()-]"},
		`log.Info().Int("n", a+b).Msg("done")`: nil,
		"if ok {\nlog.Info().Msg(`done`)\n}":   {"if [-ok-]{+!(ok)+} {"},
	} {
		var got []string
		for _, m := range mutantsOfBody(t, body) {
			got = append(got, m.change())
		}
		check.Equal(t, "mutants of "+body, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMutantIsIdentifiedByItsPositionAndOperator(t *testing.T) {
	m := mutantsOfBody(t, "\tx := a >= b")[0]
	check.Equal(t, "ID", m.id(), "p/f.go:4:9:boundary")
	check.Equal(t, "source", m.mutatedSource(), "package p\n\nfunc f() {\n\tx := a > b\n}\n")
}
