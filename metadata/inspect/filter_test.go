package inspect

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata/record"
)

// A change of the cluster's min.insync.replicas clears the ELRs of all topics with one record.
func TestARecordForAllTopicsConcernsOnlyThoseThatExist(t *testing.T) {
	orders, all := topic("orders", 1), &record.ClearELR{}
	dir := written(t, map[string][]record.Record{
		"00000000000000000000.log": {all, orders, all, &record.RemoveTopic{TopicID: orders.TopicID}, all},
	})
	for object, want := range map[string]int{"orders": 1, "topic orders\n": 1, "ordres": 0, "topic ordres\n": 0, "partition orders-9\n": 0, "broker 9\n": 0} {
		var out strings.Builder
		err := DumpMatching(&out, dir, Options{}, Filter{Topic: object})
		if err != nil && out.Len() > 0 {
			t.Errorf("%q is refused after the output %q", object, &out)
		}
		if got := strings.Count(out.String(), "CLEAR_ELR_RECORD"); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d records for all topics, want %d; error: %v", object, got, want, err)
		}
	}
}
