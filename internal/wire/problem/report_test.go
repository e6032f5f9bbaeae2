package problem

import (
	"strings"
	"testing"
)

func TestSummarizeHidesTopicsAndBoundsTheList(t *testing.T) {
	all := []Problem{New(RecordsLost, "secret-0 lost records").OfTopic("secret"), New(DiskShort, "little space")}
	for range MaxPerKind + 3 {
		all = append(all, New(ReplicaOffline, "open-0 is offline").OfTopic("open"))
	}
	listed := Summarize(7, all, func(p Problem) bool { return p.Topic != "secret" })
	var text strings.Builder
	for _, p := range listed {
		if p.Node == nil || *p.Node != 7 || p.Topic == "secret" || p.Severity != p.Kind.Severity() {
			t.Errorf("listed %+v", p)
		}
		text.WriteString(p.Message + "\n")
	}
	want := "little space\n" + strings.Repeat("open-0 is offline\n", MaxPerKind) +
		"broker 7 has 1 of the kind records_lost in resources that this principal may not describe\n" +
		"broker 7 has 3 more of the kind replica_offline\n"
	if text.String() != want {
		t.Errorf("got:\n%swant:\n%s", text.String(), want)
	}
}
