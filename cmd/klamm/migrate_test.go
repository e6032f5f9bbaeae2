package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestMigrateCheckListsTheBlockersOfANode(t *testing.T) {
	dir := t.TempDir()
	file := serverProperties(t, dir)
	expectOutput(t, []string{"migrate", "check", file}, 1, "is not formatted")
	expectOutput(t, []string{"storage", "format", "-t", "cluster-1", "-c", file}, 0)
	expectOutput(t, []string{"migrate", "check", file}, 0, "No blockers", "Not checked:", "1. Stop Kafka on every controller")
	expectOutput(t, []string{"migrate", "check", file, "-b", "localhost:1"}, 2, "either a file or")
	expectOutput(t, []string{"migrate", "check", filepath.Join(dir, "missing")}, 2, "missing")
	expectOutput(t, []string{"migrate", "check", file, "--override", "num.partitions=many"}, 1, "Blockers:", "num.partitions")

	log := record.EncodeBatch([]record.Record{
		&record.Topic{Name: "archive", TopicID: protocol.UUID{2}},
		&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "archive", Name: "remote.storage.enable", Value: new("true")},
	}, feature.Latest, 0, 1, 1000)
	if err := os.WriteFile(filepath.Join(dir, metadataDir, "00000000000000000000.log"), log, 0o644); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, []string{"migrate", "check", file, "--override", "create.topic.policy.class.name=com.example.Policy"}, 1,
		"tiered storage (archive)", "create.topic.policy.class.name")
	expectOutput(t, []string{"migrate", "node", file}, 1, "cannot be migrated", "tiered storage (archive)")
}
