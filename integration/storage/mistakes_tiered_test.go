//go:build integration

package storage

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/storage/vfs"
)

// Only Kafka tiers a topic without klamm.remote.version, so the bootstrap checkpoint brings Kafka's records.
func TestTieredTopicIsNotServed(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "topic tiered uses tiered storage")
	n := harness.New(t)
	dir, enabled := n.Data("__cluster_metadata-0"), "true"
	header, records, _, err := snapshot.ReadBootstrap(vfs.OS(), dir)
	check.NoError(t, err)
	records = append(records, &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "tiered", Name: "remote.storage.enable", Value: &enabled})
	check.NoError(t, snapshot.WriteBootstrap(vfs.OS(), dir, header.LastTimestampMs, header.KRaft, records))
	n.Restart()
	w := n.World()
	w.CreateOn("tiered", []int32{1})
	w.CreateOn("local", []int32{1})
	w.Produce("local", "served")
	w.MustHave("local", []string{"served"})
	if _, err := os.Stat(n.Data("tiered-0")); err == nil {
		t.Fatal("the broker has opened the tiered topic")
	}
	w.Await("the refusal to be logged", func() bool { return strings.Contains(n.Log(), "topic tiered uses tiered storage") })

	harness.MustRun(t, "config", "set", "topics/tiered", "remote.storage.enable=false", "remote.log.delete.on.disable=true", "-b", n.Address)
	w.Produce("tiered", "served")
	w.MustHave("tiered", []string{"served"})
}
