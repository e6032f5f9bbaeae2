package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestOwnKeysReachTheirFields(t *testing.T) {
	c, err := Load("", nil, strings.Fields(`
		process.roles=broker node.id=1 controller.quorum.voters=2@localhost:9093 controller.listener.names=CONTROLLER
		klamm.mirror.sources.dir=/sources klamm.mirror.max.bytes.per.second=7 klamm.mirror.sync.interval.ms=8000
		quota.window.num=2 quota.window.size.seconds=3 controller.quota.window.num=4
		klamm.remote.audit.bytes.per.second=9 klamm.remote.audit.interval.ms=60000
		klamm.backup.hourly.after.ms=7200000 klamm.backup.daily.after.ms=9223372036854775807
		klamm.create.topics=orders:1:1 klamm.format.empty.dirs=true klamm.allow.unsupported=log.retention.hours
		klamm.metrics.listener=localhost:9404 klamm.metrics.pprof.enable=true`))
	if err != nil {
		t.Fatal(err)
	}
	if c.Mirrors != (Mirrors{SourcesDir: "/sources", BytesPerSecond: 7, SyncInterval: 8 * time.Second}) {
		t.Errorf("mirrors: %+v", c.Mirrors)
	}
	if c.Quotas != (Quotas{Clients: QuotaWindow{2, 3 * time.Second}, Mutations: QuotaWindow{4, time.Second}}) {
		t.Errorf("quotas: %+v", c.Quotas)
	}
	r := c.Remote
	if r.AuditBytesPerSecond != 9 || r.AuditInterval != time.Minute || r.HourlyPointsAfter != 2*time.Hour || r.DailyPointsAfter < 1e6*time.Hour {
		t.Errorf("remote: %#v", r)
	}
	startup := Startup{CreateTopics: "orders:1:1", FormatEmptyDirs: true, AllowUnsupported: []string{"log.retention.hours"}}
	if !reflect.DeepEqual(c.Startup, startup) || !c.Telemetry.Profiles {
		t.Errorf("startup: %+v; telemetry: %+v", c.Startup, c.Telemetry)
	}
}
