package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// expectOutput runs a command and checks its exit code and parts of its output.
func expectOutput(t *testing.T, args []string, code int, parts ...string) string {
	t.Helper()
	got, out, errs := klamm(args...)
	if got != code {
		t.Errorf("%v: exit code %d, want %d\n%s%s", args, got, code, out, errs)
	}
	for _, part := range parts {
		if !strings.Contains(out+errs, part) {
			t.Errorf("%v does not print %q:\n%s%s", args, part, out, errs)
		}
	}
	return out + errs
}

func TestConfigCheckRefusesAStoreThatStopsTheStart(t *testing.T) {
	dir := t.TempDir()
	file := serverProperties(t, filepath.Join(dir, "data"), "remote.log.storage.system.enable=true", "klamm.remote.url=s3://bucket",
		"klamm.remote.s3.endpoint=https://127.0.0.1:1", "klamm.remote.s3.access.key.id=id", "klamm.remote.s3.secret.access.key=key")
	expectOutput(t, []string{"config", "check", file}, 0, "is valid")
	for override, want := range map[string]string{
		"klamm.remote.url=s3://b":                     "no valid bucket name",
		"klamm.remote.s3.ca.file=" + file:             "contains no PEM certificate",
		"klamm.remote.s3.ca.file=" + dir + "/missing": "no such file",
	} {
		expectOutput(t, []string{"config", "check", file, "--override", override}, 2, want)
	}
}

func TestConfigCheckExplainsIgnoredSettings(t *testing.T) {
	t.Setenv("KAFKA_NUM_PARTITIONS", "7")
	t.Setenv("KAFKA_LOG_ROLL_MS", "7")
	t.Setenv("KAFKA_PORT", "9092")
	dir := filepath.Join(t.TempDir(), "data")
	file := serverProperties(t, dir, "num.partitions=3", "log.roll.hours=1", "log.retention.hour=1000", "inter.broker.protocol.version=3.5",
		"replica.fetch.wait.max.ms=60000", "transaction.two.phase.commit.enable=true", "log.cleaner.io.buffer.load.factor=0", "log.cleaner.enable=false", "connections.max.idle.ms=0", "num.io.threads=4", "retention.ms=5", "listener.name.other.max.connections=1")
	warnings := []string{
		"KAFKA_NUM_PARTITIONS: overrides " + file + ":7", "KAFKA_LOG_ROLL_MS: overrides " + file + ":8", "KAFKA_PORT: ignored",
		"did you mean log.retention.hours?", "inter.broker.protocol.version: ignored: the key was removed",
		"exceeds replica.socket.timeout.ms", "transaction.two.phase.commit.enable: ignored",
		"using the default, 0.9", "the cleaner is off", "using the default, 600000",
		"its broker default is log.retention.ms", "other.max.connections: ignored",
	}
	expectOutput(t, []string{"config", "check", file}, 0, append(warnings, "num.io.threads is not needed", "is valid")...)
	expectOutput(t, []string{"config", "check", "--strict", file}, 2, warnings...)
	expectOutput(t, []string{"config", "check", file, "--override", "create.topic.policy.class.name=com.example.Policy"}, 2, "klamm.allow.unsupported")
	expectOutput(t, []string{"storage", "info", "-c", file}, 1, warnings...)
	expectOutput(t, []string{"server", file}, 1, warnings...)
	if _, err := os.Stat(dir); err == nil {
		t.Error("the log directory was created")
	}
}

func TestStandaloneIsAdvisedOnlyToALoneController(t *testing.T) {
	t.Setenv("CLUSTER_ID", "from-env") // never formats a dynamic controller
	for _, test := range []struct {
		bound, servers string
		alone          bool
	}{
		{"127.0.0.1", "127.0.0.1:9093,127.0.0.2:9093,127.0.0.3:9093", false},
		{"127.0.0.2", "localhost:9093", false},
		{"", "other.example:9093", false},
		{"127.0.0.1", "localhost:9093", true},
		{"0.0.0.0", "localhost:9093", true},
	} {
		file := serverProperties(t, t.TempDir(), "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+test.servers,
			"listeners=PLAINTEXT://localhost:9092,CONTROLLER://"+test.bound+":9093")
		out := expectOutput(t, []string{"server", file}, 1, "--cluster-id from-env")
		if strings.Contains(out, "--standalone") != test.alone {
			t.Errorf("%+v: %s", test, out)
		}
	}
}

func TestStandaloneVoterHasTheAdvertisedAddress(t *testing.T) {
	hostname, err := ownname.Find(nil, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	for advertised, want := range map[string]string{",CONTROLLER://outside.example:1": "outside.example:1", "": hostname + ":9093"} {
		dir := t.TempDir()
		file := serverProperties(t, dir, "controller.quorum.voters=", "controller.quorum.bootstrap.servers=other.example:9093",
			"listeners=PLAINTEXT://:9092,CONTROLLER://0.0.0.0:9093", "advertised.listeners=PLAINTEXT://a:2"+advertised)
		expectOutput(t, []string{"storage", "format", "-t", "c", "-c", file, "--standalone"}, 0)
		header, _, _, err := snapshot.ReadBootstrap(vfs.OS(), filepath.Join(dir, metadataDir))
		if err != nil {
			t.Fatal(err)
		}
		if e := header.KRaft.Voters.Voters[0].Endpoints[0]; fmt.Sprint(e.Host, ":", e.Port) != want {
			t.Errorf("voter at %+v, want %s", e, want)
		}
	}
}

func TestStorageInfoNamesUnsupportedFeatures(t *testing.T) {
	for _, shutdown := range []string{"clean", "killed"} {
		dir := t.TempDir()
		builder := batch.NewBuilder(batch.Options{})
		builder.Append(batch.Record{Key: []byte("\x00\x03\x00\x04live"), Value: []byte{0}})
		groups, err := builder.Build()
		if err := errors.Join(err,
			os.CopyFS(dir, fstest.MapFS{
				"meta.properties": {Data: []byte("version=1\nnode.id=1\ncluster.id=c\n")},
				"__consumer_offsets-0/00000000000000000000.log": {Data: groups},
			}),
			os.CopyFS(filepath.Join(dir, metadataDir), os.DirFS("../../metadata/record/testdata/kafka")),
			os.CopyFS(filepath.Join(dir, "golden-0"), os.DirFS("../../storage/testdata/kafka/"+shutdown+"/golden-0")),
		); err != nil {
			t.Fatal(err)
		}
		info := []string{"storage", "info", "-c", serverProperties(t, dir)}
		uses := []string{"ACLs (orders)"}
		if out := expectOutput(t, info, 0, uses...); strings.Contains(out, "golden") || strings.Contains(out, "live") {
			t.Errorf("transactions or consumer groups are named as unsupported:\n%s", out)
		}
		expectOutput(t, append(info, "--override", "create.topic.policy.class.name=com.example.Policy"), 1, append(uses, "klamm.allow.unsupported")...)
	}
}

func TestFormatAcceptsHiddenFilesAndPaddedIDs(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".gitkeep"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for id, dir := range map[string]string{"plain": dir, "MkU3OEVBNTcwNTJENDM2Qg==": t.TempDir()} {
		file := serverProperties(t, dir)
		expectOutput(t, []string{"storage", "format", "-t", id, "-c", file}, 0)
		expectOutput(t, []string{"storage", "info", "-c", file}, 0, "cluster "+id+",")
	}
}
