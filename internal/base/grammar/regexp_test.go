package grammar

import (
	"slices"
	"strings"
	"testing"
)

func TestMistakenGlobsAreRecognized(t *testing.T) {
	for pattern, want := range map[string]string{
		"orders*": "orders.*", "tmp-*|a_*": "tmp-.*|a_.*", "a-{eu,us}": "a-(eu|us)", "eu-??": "eu-..", `shop\.*`: `shop\..*`, "v1*[a*]": "v1.*[a*]",
	} {
		if got := AsGlob(pattern); got != want || !strings.Contains(GlobWarning(pattern), want) {
			t.Errorf("%s as a glob is %s, want %s", pattern, got, want)
		}
	}
	for _, pattern := range []string{"", "orders", "orders.*?", "a{1,2}", `a\d*`, `\pL*`, `\p{Lu}?`, `[a-z]*`, `[[:alpha:]x*]`, "order(s)?", "(?i)a+", `\Qa*`, `\x41*`, `a\*`} {
		if warning := GlobWarning(pattern); warning != "" {
			t.Errorf("%s gets the warning %s", pattern, warning)
		}
	}
	names := slices.Values([]string{"order", "orders", "orders-eu", "other"})
	if got := MissedByRegexp("orders*", names); !slices.Equal(got, []string{"orders-eu"}) {
		t.Errorf("orders* misses %v", got)
	}
}

func TestWholeNameMatchesNoPartOfAName(t *testing.T) {
	for _, pattern := range []string{`a\.b|c`, `\Qa.b`} {
		whole, err := WholeName(pattern)
		if err != nil || !whole.MatchString("a.b") || whole.MatchString("a.bc") {
			t.Errorf("%s compiles to %v, %v", pattern, whole, err)
		}
	}
	if _, err := WholeName("a)(b"); err == nil {
		t.Error("unbalanced parentheses are accepted")
	}
}

func FuzzAsGlob(f *testing.F) {
	f.Add(`orders*|[a*]\Qb?\E\d*`)
	f.Fuzz(func(t *testing.T, pattern string) {
		if meant := AsGlob(pattern); meant != pattern && !strings.ContainsAny(pattern, "*?{") {
			t.Errorf("%q has no wildcard, but became %q", pattern, meant)
		}
	})
}
