package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func TestTopicsOfTheFlagAndTheVariableExistAtTheGreeting(t *testing.T) {
	t.Setenv("KAFKA_CREATE_TOPICS", "orders:3:1;prices:1:1:compact")
	t.Setenv("KAFKA_CREATE_TOPICS_SEPARATOR", ";")
	n := startDev(t, t.TempDir(), "--create-topic", "refunds:2", "--create-topic", "plain")
	n.expect(t, 0, "cluster health --json", `"topics": 4`, `"partitions": 7`)
	n.expect(t, 0, "config describe prices", "cleanup.policy topic compact")

	code, out, errs := klamm("config", "check", serverProperties(t, t.TempDir()))
	if code != 0 || strings.Contains(out+errs, "CREATE_TOPICS") {
		t.Errorf("config check ended with %d: %s%s", code, out, errs)
	}
}

func TestWrongTopicsAreRefusedBeforeAnythingIsWritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	file, dev := serverProperties(t, dir), "server --dev --listen localhost:0 --data "+dir
	t.Setenv("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qg")
	for _, test := range []struct{ variable, args, want string }{
		{"a:x:1", dev, `KAFKA_CREATE_TOPICS: topic "a:x:1"`},
		{"a:x:1", "server " + file, `KAFKA_CREATE_TOPICS: topic "a:x:1"`},
		{"a:x:1", "config check " + file, `KAFKA_CREATE_TOPICS: topic "a:x:1"`},
		{"", "server " + file + " --create-topic a/b", `--create-topic: topic "a/b"`},
		{"", "server " + file + " --override klamm.create.topics=a:0", `topic "a:0"`},
		{"", dev + " --create-topic=", "--create-topic is empty"},
		{"a:1:1", dev + " --create-topic a:2", `"a:2" conflicts with "a:1:1"`},
		{"a:1:3", dev, `topic "a:1:3" needs 3 brokers`},
	} {
		t.Setenv("KAFKA_CREATE_TOPICS", test.variable)
		if code, errs := refusedStart(t, test.args); code != 2 || !strings.Contains(errs, test.want) || cli.PathExists(dir) {
			t.Fatalf("klamm %s with %q: got %d and %q, want 2, %q and no directory", test.args, test.variable, code, errs, test.want)
		}
	}
}
