package statelimit

import (
	"fmt"
	"maps"
	"testing"

	"github.com/klamm/klamm/internal/wire/problem"
)

func TestCensusAddsUpGeneratedNamesOverAllPartitions(t *testing.T) {
	first, second := map[string]int64{"billing": 150}, map[string]int64{"report": 150}
	for i := range 100 {
		first[fmt.Sprintf("report-%d-3f9a", i)], second[fmt.Sprintf("report.%d", i)] = 1, 1
		first[fmt.Sprintf("%c%c", 'a'+i/10, 'a'+i%10)] = 2
	}
	a, b := TakeCensus(maps.All(first)), TakeCensus(maps.All(second))
	if got, want := Largest(a, b), (problem.User{Name: "report-0-3f9a", Objects: 200, Used: 200}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := Largest(a); got.Name != "billing" || len(a) != censusFamilies {
		t.Errorf("one partition has %d families, and the largest is %+v", len(a), got)
	}
	if got := Largest(TakeCensus(maps.All(map[string]int64{}))); got != (problem.User{}) {
		t.Errorf("an empty partition has %+v", got)
	}
}

func TestOnlyNumbersAndUUIDsMakeNamesSimilar(t *testing.T) {
	families := make(map[Family]string)
	for _, names := range [][]string{
		{"0c1f6d52-abcd-4e0a-9b1c-5d3f0a7e8b21", "77e3a1b0-19d2-4c55-face-0b9e2d4c6f10", "17"},
		{"tmp-0c1f6d52-abcd-4e0a-9b1c-5d3f0a7e8b21", "tmp-1", "tmp_2027-01-09", "tmp7"},
		{"tmp"},
		{"s3sink"},
		{"b2b"},
		{"k8sevents"},
	} {
		family := FamilyOf(names[0])
		if other, exists := families[family]; exists {
			t.Errorf("%s is like %s", names[0], other)
		}
		families[family] = names[0]
		for _, name := range names {
			if FamilyOf(name) != family {
				t.Errorf("%s is not like %s", name, names[0])
			}
		}
	}
}
