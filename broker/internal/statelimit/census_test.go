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
		first[fmt.Sprintf("report-%d-3f9a", i)], second[fmt.Sprintf("report.x%d", i)] = 1, 1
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
