package controller

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/klamm/klamm/metadata/record"
)

// A record's cause comes from the decision, or else is the request's name. For an administrator's
// request it also names the principal.
func TestExplain(t *testing.T) {
	for _, c := range []struct{ name, by, cause, want string }{
		{"CreateTopics", "User:alice", "", "CreateTopics by User:alice"},
		{"ElectLeaders", "User:alice", "preferred election", "preferred election by User:alice"},
		{"Rebalance", "", "preferred election", "preferred election"},
		{"Bootstrap records", "", "", "Bootstrap records"},
		{"CreateTopics", strings.Repeat("ä", 1000), "", "CreateTopics by " + strings.Repeat("ä", maxPrincipal/2)},
		{"CreateTopics", "a\xff" + strings.Repeat("ä", 1000), "", "CreateTopics by a" + strings.Repeat("ä", maxPrincipal/2-1)},
	} {
		rec := &record.Topic{}
		rec.Cause = c.cause
		(&op{name: c.name, by: c.by}).explain(decision{records: []record.Record{rec}})
		if rec.Cause != c.want || !utf8.ValidString(rec.Cause) {
			t.Errorf("%s by %.20q: %q, want %q", c.name, c.by, rec.Cause, c.want)
		}
	}
	(&op{name: "NoOp"}).explain(decision{records: []record.Record{&record.NoOp{}}}) // a NoOpRecord has no field for a cause
}
