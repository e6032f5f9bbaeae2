package mirrorstate

import (
	"strings"
	"testing"
)

func TestPatternsMatchWholeNames(t *testing.T) {
	for pattern, want := range map[string]string{"": "", ".*": "a ab b", "a|b": "a b", "a": "a", "a.+": "ab"} {
		matches, err := Matcher(pattern)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, name := range []string{"a", "ab", "b"} {
			if matches(name) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q matches %v, want %s", pattern, got, want)
		}
	}
}

func TestInvalidDefinitionsAreRefused(t *testing.T) {
	for _, d := range []Definition{
		{Name: "../old", ClusterID: "c"},
		{Name: ".old", ClusterID: "c"},
		{Name: "", ClusterID: "c"},
		{Name: "old"},
		{Name: "old", ClusterID: "c", Topics: "*"},
		{Name: "old", ClusterID: "c", Groups: "a)(b"},
		{Name: "old", ClusterID: "c", Topics: strings.Repeat("a", MaxPatternBytes+1)},
	} {
		if d.Validate() == nil {
			t.Errorf("%.80v is accepted", d)
		}
	}
	if err := (Definition{Name: "old", ClusterID: "c", Topics: ".*"}).Validate(); err != nil {
		t.Error(err)
	}
}
