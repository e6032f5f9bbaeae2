package kafkascripts

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm"
)

// runScript returns the output of a command line, followed by its error.
func runScript(t *testing.T, line, input string) string {
	var out strings.Builder
	words := strings.Fields(line)
	if err := Find(words[0])(t.Context(), words[1:], Streams{strings.NewReader(input), &out, t.Output()}); err != nil {
		out.WriteString("error: " + err.Error())
	}
	return out.String()
}

func startNode(t *testing.T) (address string) {
	t.Parallel()
	node, err := klamm.Start(t.Context(), klamm.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node.Addrs()[0]
}

func TestScriptsPrintWhatKafkasDo(t *testing.T) {
	server := " --bootstrap-server PLAINTEXT://" + startNode(t)
	tls := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(tls, []byte("security.protocol=SSL\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ line, want string }{
		{"cub kafka-ready 1 30", `^$`},
		{"cub kafka-ready 2 2", `^error: timed out after 2s: only 1 of 2 brokers`},
		{"cub kafka-ready 1 1 -c " + tls, `^error: timed out`},
		{"kafka-cluster cluster-id", `^Cluster ID: \S{22}\n$`},
		{"kafka-broker-api-versions", `^\S+ \(id: \d+ rack: null\) -> \(\n\tProduce\(0\): \d+ to \d+,\n`},
		{"kafka-topics --list", `^\n$`},
		{"kafka-topics --create -topic a --partitions=2 --replication-factor 1 --config cleanup.policy=compact,delete --config retention.ms=-1", `^Created topic a\.\n$`},
		{"kafka-topics --create --topic a", `^error: .*exists`},
		{"kafka-topics --create --topic a --partitions 5 --if-not-exists", `^$`},
		{"kafka-topics --create --topic b --replication-factor 3 --if-not-exists", `^error: `},
		{"kafka-topics --create --topic ab", `^Created`},
		{"kafka-topics --list --exclude-internal", `^a\nab\n$`},
		{"kafka-topics --list --topic .b,c", `^ab\n$`},
		{"kafka-topics --describe --topic a", `PartitionCount: 2\tReplicationFactor: 1\tConfigs: cleanup.policy=compact,delete,retention.ms=-1\n(\tTopic: a\tPartition: .*\n){2}$`},
		{"kafka-topics --describe --topic b", `^error: topic "b" does not exist`},
		{"kafka-topics --describe --topic b --if-exists", `^$`},
	} {
		if got := runScript(t, step.line+server, ""); !regexp.MustCompile(step.want).MatchString(got) {
			t.Errorf("%s printed %q, want %s", step.line, got, step.want)
		}
	}
}

func TestConsoleProducerCreatesItsTopicAndSplitsKeys(t *testing.T) {
	address := startNode(t)
	produce := "kafka-console-producer -topic new --broker-list " + address
	if got := runScript(t, produce, "a:b\r\n\nlast"); got != "" {
		t.Fatal(got)
	}
	got := runScript(t, produce+" --property parse.key=true --property key.separator=:", "k:v:w\nplain\n")
	if !strings.HasPrefix(got, "error: line 2 lacks the key separator") {
		t.Errorf("a line without a key: %q", got)
	}

	consumer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("new"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var records []string
	want := []string{"=a:b", "=", "=last", "k=v:w"}
	for len(records) < len(want) && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if r.Value == nil {
				t.Error("an empty line became a tombstone")
			}
			records = append(records, string(r.Key)+"="+string(r.Value))
		})
	}
	if !slices.Equal(records, want) {
		t.Errorf("read %q, want %q", records, want)
	}
}

func TestWhatIsNotImitatedFailsByName(t *testing.T) {
	server := " --bootstrap-server " + startNode(t)
	for line, want := range map[string]string{
		"kafka-topics --create --topic a --replica-assignment 1":    "does not support --replica-assignment",
		"kafka-topics --delete --topic a":                           "does not support --delete",
		"kafka-topics --list --zookeeper zk:2181":                   "klamm has no ZooKeeper",
		"kafka-topics --create --list":                              "--list cannot be combined with --create",
		"kafka-topics --create --topic a --topic b":                 "--topic was given twice",
		"kafka-topics --create --topic a b":                         "besides the flags, got 1",
		"kafka-topics --create --topic":                             "--topic needs a value",
		"kafka-topics --create --topic a --if-not-exists=false":     "takes no value",
		"kafka-topics --create --topic a --partitions 0":            `--partitions "0"`,
		"kafka-topics --create --topic a --config compact":          "expected KEY=VALUE",
		"kafka-topics --list --command-config missing":              "missing",
		"kafka-console-producer --topic a --property null.marker=x": "does not support --property null.marker",
		"kafka-cluster unregister":                                  "does not support unregister",
		"cub sr-ready":                                              "does not support sr-ready",
		"kafka-acls --add":                                          "use klamm acl",
	} {
		if got := runScript(t, line+server, ""); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%s printed %q, want %q", line, got, want)
		}
	}
	if got := runScript(t, "kafka-topics --list"+server, ""); got != "\n" {
		t.Errorf("refused commands have created %q", got)
	}
}
