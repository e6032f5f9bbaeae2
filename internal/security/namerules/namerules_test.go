package namerules

import (
	"strings"
	"testing"
)

func TestSubjectRules(t *testing.T) {
	const several = `RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/U ,,DEFAULT`
	for _, test := range []struct{ rules, subject, want string }{
		{"DEFAULT", "CN=a,O=b", "CN=a,O=b"},
		{several, "CN=Duke,OU=ServiceUsers,O=Org", "duke"},
		{several, "CN=Duke,OU=sme,O=Org", "DUKE@SME"},
		{several, "OU=x", "OU=x"},
		{`RULE:CN=a/x/,DEFAULT`, "CN=ab", "CN=ab"},
		{`RULE:^CN=([^,]*)\/(.*)$/$2\/$1/`, "CN=a/b", "b/a"},
		{`RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/`, `CN=Tester\, Joe,OU=x`, `Tester\, Joe`},
		{`RULE:^CN=(.*)$/$1@$4$12/`, "CN=a", "a@$4a2"},
		{`RULE:(.*)/x$1/`, "CN=a", "xCN=ax"}, // replaceAll also finds the empty match at the end
		{`RULE:CN=(.*?)/$1/`, "CN=a", "a"},
		{`RULE:^(?<key>\w+)=(.*)$/$2.${key}.$1/`, "CN=ü", "ü.CN.CN"},
		{`RULE:^CN=(?!admin)(\p{Alpha}++)(x)?\Q.*\E$/$1$2/,RULE:^.*$/nobody/`, "CN=bobx.*", "bobx"},
		{`RULE:^CN=(?!admin)(.*)$/$1/,RULE:^.*$/nobody/`, "CN=admin", "nobody"},
		{`RULE:^CN=(\w+)$/$1/,DEFAULT`, "CN=ü", "CN=ü"},
		{`RULE:^CN=(.*)$/$1/,DEFAULT`, "CN=a\rb", "CN=a\rb"},
		{`RULE:(?i)^cn=([\p{Digit}\-\_]+),o=\1$/$1/`, "CN=1-_,O=1-_", "1-_"},
		{`RULE:^CN=\x41*+\u00fc*+\040*+b$/x/,DEFAULT`, "CN=AAüü  b", "x"},
		{`RULE:^CN=\x41*+A$/x/,DEFAULT`, "CN=AA", "CN=AA"},
		{`RULE:^CN=(a|ab)*+c$/x/,DEFAULT`, "CN=abc", "CN=abc"},
	} {
		rules, err := ParseSubjectRules(test.rules)
		if err != nil {
			t.Errorf("%s: %v", test.rules, err)
			continue
		}
		if got, err := rules.Map(test.subject); got != test.want || err != nil {
			t.Errorf("%s maps %q to %q, %v; want %q", test.rules, test.subject, got, err, test.want)
		}
	}
}

func TestSubjectWithoutARuleIsRefused(t *testing.T) {
	for _, text := range []string{"", "RULE:^CN=(.*)$/$1/"} {
		rules, err := ParseSubjectRules(text)
		if err != nil {
			t.Fatal(err)
		}
		if name, err := rules.Map("O=x"); err == nil {
			t.Errorf("%q maps O=x to %q", text, name)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for text, want := range map[string]string{
		"default":                "expected DEFAULT or RULE",
		"RULE:(.*)/$1":           "expected DEFAULT or RULE",
		"RULE:(.*)/$1/LU":        "expected DEFAULT or RULE",
		"RULE:(.*/$1/":           "invalid pattern",
		"RULE:a)(b/x/":           "closes no group",
		"RULE:[a-z&&[^b]]/x/":    "nested character classes",
		"RULE:[[:alpha:]]/x/":    "nested character classes",
		`RULE:\h/x/`:             `\h is not supported`,
		`RULE:\p{javaLetter}/x/`: "not supported",
		"RULE:(?x)a b/x/":        "only (?i)",
		"RULE:a/$1/":             "no group 1",
		"RULE:(a)/${b}/":         `no group named "b"`,
		"RULE:(a)/$/":            "dollar sign",
	} {
		if _, err := ParseSubjectRules(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestReplaceFirstAndAll(t *testing.T) {
	p, err := Compile(`(ä)|@`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := p.Replacement(`<$1\$>`)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := r.First("öäb@c")
	all, _ := r.All("öäb@c")
	if first != "ö<ä$>b@c" || all != "ö<ä$>b<$>c" {
		t.Errorf("got %q and %q", first, all)
	}
	if _, err := p.Replacement("$2"); err == nil {
		t.Error("a reference to a missing group was accepted")
	}
}

func FuzzSubjectRules(f *testing.F) {
	f.Add(`RULE:^CN=(.*?),OU=(?<unit>[\p{Alpha}\d]++).*$/$1@${unit}/L,DEFAULT`, "CN=a,OU=b")
	f.Add(`RULE:(?i)\Qa.\E(?=b){1,2}\1?(b)/\$$0/U`, "A.b")
	f.Fuzz(func(t *testing.T, text, subject string) {
		rules, err := ParseSubjectRules(text)
		if err != nil {
			return
		}
		name, err := rules.Map(subject)
		if err != nil {
			return
		}
		// A rule after the one that matched changes nothing.
		longer, err := ParseSubjectRules(text + ",DEFAULT")
		if err != nil {
			t.Fatal(err)
		}
		if again, err := longer.Map(subject); err == nil && again != name {
			t.Fatalf("got %q, and %q with DEFAULT appended", name, again)
		}
	})
}
