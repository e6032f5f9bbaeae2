package balancer

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func TestOperatorsRateAppliesOnlyWhileItLimitsAReplica(t *testing.T) {
	for name, c := range map[string]struct {
		topic, side, list string
		limited           string
	}{
		"no list":               {"orders", "leader", "", ""},
		"in sync":               {"idle", "follower", "*", ""},
		"only a dead follower":  {"idle", "leader", "*", ""},
		"another broker":        {"orders", "follower", "0:5", ""},
		"the repair's leader":   {"orders", "leader", "0:2, 0:1", "broker 1"},
		"the operator's target": {"moving", "follower", "0:4", "broker 4"},
	} {
		w := repairing(t)
		w.create("idle", gib, on(1, 4, 7))
		w.fence(7)
		w.create("moving", gib, on(5, 6))
		w.reassign("moving", 0, 5, 4)
		w.set(c.side+".replication.throttled.rate", "1048576")
		w.apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: c.topic, Name: c.side + ".replication.throttled.replicas", Value: &c.list})
		report := w.pass(true).report
		isNamed := strings.Contains(strings.Join(report.Notes, " "), "throttle limits "+c.limited)
		if want := c.limited != ""; isNamed != want || (report.Work[0].LeftMs == 1_024_000) != want {
			t.Errorf("%s: the report is %+v", name, report)
		}
	}
}
