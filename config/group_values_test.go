package config

import (
	"slices"
	"testing"
	"time"
)

func TestGroupConfigsOverrideTheBrokerWithinItsBounds(t *testing.T) {
	g := ResolveGroup(Layers{
		Static: FromMap(map[string]string{
			"group.consumer.heartbeat.interval.ms": "100",
			"group.consumer.assignors":             "com.example.Custom," + assignorPackage + "RangeAssignor",
			"group.consumer.migration.policy":      "UPGRADE",
		}),
		BrokerDefault: FromMap(map[string]string{"group.streams.assignment.interval.ms": "7"}),
		Topic: FromMap(map[string]string{
			"consumer.session.timeout.ms": "1000", "share.session.timeout.ms": "50000", "streams.num.standby.replicas": "9",
		}),
	})
	for name, ok := range map[string]bool{
		"the broker's own value is not clamped": g.Consumer.HeartbeatInterval == 100*time.Millisecond,
		"below the minimum":                     g.Consumer.SessionTimeout == 45*time.Second,
		"within the bounds":                     g.Share.SessionTimeout == 50*time.Second,
		"above the maximum":                     g.Streams.Standbys == 2,
		"a dynamic default":                     g.Streams.AssignmentInterval == 7*time.Millisecond,
		"assignors by class":                    slices.Equal(g.Consumer.Assignors, []string{"range"}),
		"the migration policy":                  g.Consumer.Upgrade && !g.Consumer.Downgrade,
		"defaults":                              g.Share.MaxSize == 200 && g.Share.Renew && g.Share.OffsetReset == "latest",
	} {
		if !ok {
			t.Errorf("%s: got %+v", name, g)
		}
	}
}
