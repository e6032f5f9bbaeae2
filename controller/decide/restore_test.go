package decide

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// restore creates a topic with an origin, or advances that, and checks a part of the outcome.
func (c *cluster) restore(t *testing.T, verb, topic, point string, state metadata.RestoreState, want string) {
	t.Helper()
	var tags kmsg.Tags
	wire.Origin.Set(&tags, []byte(metadata.Origin{Store: protocol.UUID{1}, Topic: protocol.UUID{2}, Point: point, State: state}.String()))
	records, created := CreateTopics(c.img, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: 1, ReplicationFactor: 1, UnknownTags: tags},
	}}, c.env)
	got := outcome(created.Topics[0].ErrorCode, created.Topics[0].ErrorMessage)
	if verb == "advance" {
		var resp *kmsg.IncrementalAlterConfigsResponse
		records, resp = IncrementalAlterConfigs(c.img, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, UnknownTags: tags},
		}}, c.env)
		got = outcome(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	}
	if c.apply(records); !strings.Contains(got, want) || (got == "ok") != (want == "ok") {
		t.Errorf("%s %s to %s: %s, want %s", verb, topic, state, got, want)
	}
}

func TestOnlyARestoreChangesAnOrigin(t *testing.T) {
	tieredCluster(true, false).restore(t, "create", "a", "p", metadata.RestoreLoading, "do not support")
	c := tieredCluster(true)
	state := func(want metadata.RestoreState) {
		t.Helper()
		if got := c.img.Origin("a").State; got != want {
			t.Errorf("the state is %q, want %q", got, want)
		}
	}
	c.expect(t, "create plain", "ok", false)
	c.expect(t, "create a "+metadata.OriginConfig+"=x", "Unknown topic config", false)
	c.restore(t, "create", "plain", "p", metadata.RestoreLoading, "already exists")
	c.restore(t, "advance", "plain", "p", metadata.RestoreLoading, "not being restored")
	c.restore(t, "create", protocol.OffsetsTopic, "p", metadata.RestoreLoading, "internal")
	c.restore(t, "create", "a", "p", metadata.RestoreDone, "must begin")
	c.restore(t, "create", "a", "p q", metadata.RestoreLoading, "invalid")
	c.restore(t, "create", "a", "p", metadata.RestoreLoading, "ok")
	c.expect(t, "replace a retention.ms=5", "ok", true)
	c.expect(t, "alter a "+metadata.OriginConfig, "Only a restore", true)
	c.restore(t, "advance", "a", "other", metadata.RestoreCopying, "not being restored")
	c.restore(t, "advance", "a", "p", metadata.RestoreDone, "still loading")
	state(metadata.RestoreLoading)
	c.restore(t, "advance", "a", "p", metadata.RestoreCopying, "ok")
	c.restore(t, "advance", "a", "p", metadata.RestoreLoading, "ok")
	state(metadata.RestoreCopying)
	c.expect(t, "downgrade 0", "being restored: a", true)
	c.restore(t, "advance", "a", "p", metadata.RestoreDone, "ok")
	c.expect(t, "downgrade 0", "ok", false)
	state("")
}

func TestBackupNeedsAndKeepsTheRemoteFeature(t *testing.T) {
	c := tieredCluster(true)
	c.expect(t, "default - klamm.backup.interval.ms=60000", "a backup needs", false)
	c.expect(t, "default - klamm.backup.interval=60000", "Unknown config", false)
	c.expect(t, "upgrade 1", "ok", true)
	c.apply([]record.Record{&record.RegisterBroker{
		BrokerID: 2, Fenced: true, Features: []record.FeatureRange{{Name: feature.StaticBackup}, {Name: feature.Remote, Max: 1}},
	}})
	c.expect(t, "downgrade 0", "backup is on for these brokers: "+list([]protocol.NodeID{2})+".", true)
	c.env.Static = config.FromMap(map[string]string{"remote.log.storage.system.enable": "true"})
	c.expect(t, "default - klamm.backup.interval.ms=60000", "ok", true)
	c.expect(t, "downgrade 0", "backup is on for these brokers: "+list([]protocol.NodeID{1, 2})+".", true)
	c.expect(t, "default - klamm.backup.interval.ms=0", "ok", true)
	c.expect(t, "downgrade 0", "ok", false)
}
