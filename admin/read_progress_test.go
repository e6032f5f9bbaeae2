package admin_test

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestLongReadsReportTheirProgress(t *testing.T) {
	n := startNode(t, nil)
	n.createTopic("large", 1)
	value := strings.Repeat("x", 600<<10)
	for range 4 { // a fetch has room for only one of them
		records := make(chan admin.Record, 1)
		records <- admin.Record{Value: []byte(value)}
		close(records)
		_, err := n.admin.Produce(t.Context(), admin.ProduceOptions{Topic: "large"}, records)
		n.must(err)
	}
	expect := func(c *admin.Client, wantSubject string, wantDone int64) {
		t.Helper()
		if subject, done, total := c.ReadProgress(); subject != wantSubject || done != wantDone || total != 4 {
			t.Errorf("got %q at %d of %d, want %q at %d of 4", subject, done, total, wantSubject, wantDone)
		}
	}
	ignore := func([]admin.Record) error { return nil }
	nothing, err := admin.ParseFilter("absent")
	n.must(err)
	n.must(n.admin.Read(t.Context(), admin.Selection{Topic: "large", Filters: []admin.Filter{nothing}}, ignore))
	expect(n.admin, "large-0", 4)

	n.must(n.admin.Consume(t.Context(), admin.Selection{Topic: "large", Limit: 1}, "", ignore))
	expect(n.admin, "large-0", 1)
	n.must(n.admin.Consume(t.Context(), admin.Selection{Topic: "large", Limit: 4}, "", ignore))
	expect(n.admin, "", 4)

	n.must(n.admin.VerifyReplicas(t.Context(), "large", nil, func(admin.VerifiedPartition) {}))
	expect(n.admin, "large-0", 0) // a single replica is only opened
}
