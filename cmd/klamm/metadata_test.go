package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

const (
	kafkaLog      = "../../metadata/record/testdata/kafka"
	kafkaSegment  = "00000000000000000000.log"
	kafkaSnapshot = "00000000000000000163-0000000001.checkpoint"
)

// metadataCase is a command line of klamm metadata. DIR, SEGMENT and SNAPSHOT stand for files that Kafka wrote.
type metadataCase struct {
	args      string
	code      int
	want, not string // substrings, separated by |
}

func checkMetadata(t *testing.T, tests []metadataCase) {
	t.Helper()
	// The variable names a closed port, so that an attempt to reach a cluster shows in the error.
	t.Setenv(cli.ServerVariable, "localhost:1")
	paths := strings.NewReplacer("DIR", kafkaLog, "SEGMENT", kafkaLog+"/"+kafkaSegment, "SNAPSHOT", kafkaLog+"/"+kafkaSnapshot)
	for _, test := range tests {
		code, out, errs := klamm(strings.Fields("metadata " + paths.Replace(test.args))...)
		if code != test.code {
			t.Errorf("%s: exit code %d, want %d: %s", test.args, code, test.code, errs)
		}
		for want := range strings.SplitSeq(test.want, "|") {
			if !strings.Contains(out+errs, want) {
				t.Errorf("%s: %q is missing in\n%.2000s%s", test.args, want, out, errs)
			}
		}
		for not := range strings.SplitSeq(test.not, "|") {
			if not != "" && strings.Contains(out+errs, not) {
				t.Errorf("%s: %q appears in\n%.2000s%s", test.args, not, out, errs)
			}
		}
	}
}

func TestMetadataArguments(t *testing.T) {
	const cluster = "localhost:1: dial tcp"
	checkMetadata(t, []metadataCase{
		{"history DIR topics/orders", 0, "topic orders, up to offset |  topic orders created; ", "TOPIC_RECORD|partitionEpoch"},
		{"history --fields DIR topics/orders", 0, "topic orders, offsets 0|TOPIC_RECORD|partitionEpoch", ""},
		{"history --fields --from 35 DIR orders", 0, "CONFIG_RECORD", "TOPIC_RECORD"},
		{"history --json --since 35 --until 40 DIR orders", 0, `"type":"CONFIG_RECORD"`, "TOPIC_RECORD|PARTITION_CHANGE"},
		{"history DIR", 0, "the cluster, up to offset |earlier changes are left out|broker 1 fenced", "became active"},
		{"history DIR --from 0", 0, "topic orders created|broker 1 fenced", "left out"},
		{"history DIR --at 34 -n 0", 0, "topic orders created", "broker 1 fenced"},
		{"history DIR --json", 0, `"object":"partition orders-1","action":"created"|"path":"partitionEpoch"`, "up to offset"},
		{"history DIR --fields", 0, "partition orders-1 created\n  leader: 1", ""},
		{"history DIR --from now", 0, "no changes found", ""},
		{"history DIR --json -n 3", 2, "--last counts the folded lines", ""},
		{"history DIR --follow --to 5", 2, "--follow has no end", ""},
		{"history DIR --from 5 --to 4", 2, "from <= to", ""},
		{"diff DIR@34 DIR@40", 0, "--- offset 34|config topics/orders: cleanup.policy compact", "+/"},
		{"diff --fields DIR --from 34 --to 40", 0, "+/configs/topics/orders/cleanup.policy: compact", ""},
		{"diff DIR@1 DIR orders-1", 0, "partition orders-1 created", "orders-0|broker"},
		{"diff --json --from 1 DIR users/alice", 0, `"path":"/scram/|"path":"/acls/`, "/topics/"},
		{"diff --fields --from 1 DIR configs/topics", 0, "+/configs/topics/orders/", "+/topics/|/brokers/"},
		{"diff --from 1 DIR odrers", 1, "there is no odrers at offset", ""},
		{"diff --from 1 @5", 2, "either --from", ""},
		{"diff --to 5 DIR", 2, "either --from", ""},
		{"explain DIR brokers/1", 0, "broker 1 is fenced|latest changes:|broker 1 registered", ""},
		{"explain --json DIR user alice", 0, `"object": "user alice"|got a SCRAM-SHA-`, ""},
		{"explain DIR partition orders/1", 0, "orders-1 is offline", "orders-0"},
		{"explain DIR brokers", 1, "which broker? Name one", "no topic"},
		{"explain DIR brokers/9", 1, "there is no broker 9", ""},
		{"dump --compact DIR orders-1", 0, "partition orders-1 ", "orders-0|brokers/"},
		{"dump --compact DIR brokers/1", 0, "register-broker brokers/1", "orders"},
		{"dump DIR odrers-1", 1, "no record concerns partition odrers-1 or topic odrers-1", ""},
		{"show --fields DIR topic orders", 0, "topicId", ""},
		{"show --to 34 DIR image/offset", 0, "34", ""},
		{"digest --to @163 DIR", 0, "offset 163", ""},
		{"history DIR topics/orders/partitions/0", 0, "partition orders-0,", ""},
		{"history DIR /topics/orders/0", 0, "partition orders-0,", ""},
		{"history DIR configs/topics/orders", 0, "cleanup.policy compact, retention.ms 3600000 (1h) -> removed", ""},
		{"history DIR brokers/1", 0, "broker 1 registered", ""},
		{"history DIR features", 0, "metadata.version", ""},
		{"history DIR topics/orders/topicId", 2, "neither a topic nor a partition", ""},
		{"explain DIR orders", 0, "orders-0 is offline|orders-1 is offline|, since offset |orders has ", "since before"},
		{"explain DIR topics/orders/partitions/1", 0, "orders-1 is offline", "orders-0"},
		{"explain --json DIR orders/0", 0, `"topic": "orders"|"leader": -1|"isr": []|"explanation": [`, ""},
		{"explain DIR odrers-0", 1, "no partition odrers-0 and no topic odrers-0", ""},
		{"diff --json DIR@34 DIR@40", 0, `"from":{"offset":34,|{"path":"/configs/topics/orders/cleanup.policy","from":null,"to":"compact"}`, ""},
		{"digest --json --at 163 DIR", 0, `"offset": 163|"digest": "`, ""},
		{"show --at 876000h DIR", 1, "nothing that early", ""},
		{"show --at now DIR image", 0, "digest", ""},

		{"dump --skip-no-ops DIR", 0, "TOPIC_RECORD", "NO_OP_RECORD"},
		{"dump --type partition-change,TOPIC_RECORD DIR", 0, "PARTITION_CHANGE_RECORD|TOPIC_RECORD|baseOffset", "CONFIG_RECORD|isControl: true"},
		{"dump --json --topic orders DIR", 0, "CONFIG_RECORD|PARTITION_RECORD", "FEATURE_LEVEL_RECORD|NO_OP_RECORD"},
		{"dump --json --from 3 --to 4 DIR", 0, `"offset":3,|"offset":4,`, `"offset":2,|"offset":5,|checkpoint`},
		{"dump --type tpoic DIR", 1, `no record has the type "tpoic"|TOPIC_RECORD`, ""},
		{"dump --topic odrers DIR", 1, `no record creates the topic "odrers"`, ""},
		{"dump --from 5 --to 4 DIR", 2, "from <= to", ""},
		{"dump --from 5m --to 1h DIR", 2, "from <= to", ""},
		{"dump --from soon DIR", 2, "--from: |neither an offset nor a time", ""},
		{"dump --compact --from 2001-01-01 --to now DIR", 0, " topic orders id=", "checkpoint"},
		{"dump --compact --to 2001-01-01 DIR", 0, "", "orders"},
		{"dump --compact --topic topics/orders --type partition-change DIR", 0, "partition-change orders-0 ", "config"},
		{"dump --summary --type topic DIR", 0, "TYPE|topic |total ", "partition"},
		{"dump --compact --json DIR", 2, "cannot be combined", ""},
		{"dump", 1, cluster, ""},
		{"dump -b localhost:1 DIR", 2, "not both", ""},
		{"dump -b localhost:1 --show-secrets", 2, "brokers never send secrets", ""},

		{"show --fields DIR orders-0", 0, "leader: ", "topicId"},
		{"show --fields DIR topics/orders/0", 0, "leader: ", "topicId"},
		{"show --fields DIR topic:orders", 0, "topicId", ""},
		{"show --fields DIR broker/1", 0, "securityProtocol: PLAINTEXT", ""},
		{"show DIR users/alice", 0, "SCRAM-SHA-|ALLOW User:alice from ", "storedKey"},
		{"show DIR User:alice", 0, "SCRAM-SHA-", ""},
		{"show --json DIR acls", 0, `"permissionType": 3`, "ALLOW"},
		{"show --at 1,000 DIR features", 0, "metadata.version: 4.", ""},
		{"show --at 2001-01-01 DIR", 1, "the earliest state is at offset 0, 20", ""},
		{"history DIR orders-0", 0, "partition orders-0,", ""},
		{"history DIR orders", 0, "topic orders,", ""},
		{"history DIR user User:alice", 0, "user alice,|got a SCRAM-SHA-", ""},
		{"history DIR acl", 0, "ALLOW User:", "permissionType"},
		{"history DIR brokres", 1, "no record concerns topic brokres up to offset 163", ""},
		{"history DIR orders --to 2001-01-01", 1, "no record that early", "1969"},
		{"history DIR brokers", 2, "write topics/brokers", ""},
		{"history DIR topic", 2, "which topic?", ""},
		{"explain DIR orders:1", 0, "orders-1 is offline", "orders-0"},
		{"recover -y /no/such/directory", 1, "/no/such/directory", ""},

		// A mistyped directory is never taken for a question to the cluster.
		{"show ./dta", 1, "dta: no such file", "localhost"},
		{"history /no/dta", 1, "dta: no such file", "localhost"},
		{"dump /no/dta", 1, "dta: no such file", "localhost"},
		{"show dta topics", 1, "dta: no such file", "localhost"},
		{"show topics features", 1, "topics: no such file", "localhost"},
		{"history dta acl", 1, "dta: no such file", "localhost"},
		{"history broker topics/orders", 1, "broker: no such file", "localhost"},
		{"explain dta orders", 1, "dta: no such file", "localhost"},
		{"diff dta@1 dta", 1, "dta: no such file", "localhost"},

		// A cluster that a variable names gets no note.
		{"show orders", 1, cluster, "(from the cluster"},
		{"history", 1, cluster, ""},
		{"diff @1m topics/orders", 1, cluster, ""},
		{"diff --from 1m orders", 1, cluster, ""},
		{"show topics", 1, cluster, ""},
		{"show", 1, cluster, ""},
		{"history topics/orders", 1, cluster, ""},
		{"history topic orders", 1, cluster, ""},
		{"explain orders", 1, cluster, ""},
		{"diff @5m", 1, cluster, ""},
		{"history topix/orders", 2, "not an object", ""},
		{"show -b localhost:1 DIR", 2, "not both", ""},
		{"history -b localhost:1 DIR acl", 2, "not both", ""},
		{"diff -b localhost:1 10 20", 2, "write @10", ""},
		{"show -b localhost:1 --show-secrets", 2, "brokers never send secrets", ""},
	})
}

func TestMetadataOfATopicIncludesItsConfigs(t *testing.T) {
	checkMetadata(t, []metadataCase{
		{"show --at 40 DIR orders", 0, "retention.ms: 3600000 (1h)\n", "segment.bytes"},
		{"show DIR orders", 0, "cleanup.policy: compact", "retention.ms"},
		{"show --at 30 DIR gone", 0, "no configs are set", ""},
		{"show --at 40 --fields DIR orders", 0, "topicId|configs\n|  retention.ms: 3600000\n", ""},
		{"show --at 40 --json DIR orders", 0, `"topicId"|"partitions": {|"configs": {|"retention.ms": "3600000"`, ""},
		{"show --at 40 DIR configs/topics/orders", 0, "3600000 (1h)", ""},
		{"show --at 40 DIR topics/orders/configs/retention.ms", 0, "3600000\n", "1h"},
		{"explain --at 40 DIR orders", 0, "configs of orders: |retention.ms=3600000 (1h)", ""},
		{"explain --at 40 --json DIR orders", 0, `"retention.ms": "3600000"`, ""},
		{"explain DIR orders-0", 0, "", "cleanup.policy"},
		{"history DIR orders", 0, "retention.ms", ""},
		{"dump DIR orders", 0, "retention.ms", ""},
		{"diff DIR@34 DIR orders", 0, "retention.ms", ""},
		{"history DIR topics/orders/configs", 0, "retention.ms", "leader"},
		{"dump DIR topics/orders/configs", 0, "retention.ms", "PARTITION_RECORD"},
		{"explain DIR topics/orders/configs", 0, "cleanup.policy: compact", "leader"},
		{"diff DIR@34 DIR topics/orders/configs", 0, "retention.ms", "leader"},
	})
}

func TestMetadataShowPrintsTheTreeOnlyOnRequest(t *testing.T) {
	checkMetadata(t, []metadataCase{
		{"show DIR", 0, "the cluster at offset 163|1 fenced|2 topic(s), 53 partition(s): 53 offline|\norders ", "directories"},
		{"show DIR topics", 0, "TOPIC |\n__consumer_offsets  50 ", "directories"},
		{"show DIR orders", 0, "\n0 |\n1 |\n2 ", "directories"},
		{"show DIR orders-1", 0, "\n1 |offline; ELR 1", "\n0 |\n2 "},
		{"show DIR brokers/1", 0, "fenced|PLAINTEXT://localhost:21990", "incarnationId"},
		{"show DIR controllers", 0, "CONTROLLER://localhost:21999", "incarnationId"},
		{"show DIR topics/orders/partitions/0/leader", 0, "-1\n", "LEADER"},
		{"show DIR image/digest", 0, "", "cluster"},
		{"show --fields DIR", 0, "digest: |directories: ", "TOPIC "},
		{"show --show-secrets DIR", 0, "storedKey: ", ""},
	})
}

func TestMetadataReadsSeveralFiles(t *testing.T) {
	const both = "Snapshot end offset: 163|Log starting offset: 0"
	all, err := filepath.Glob(kafkaLog + "/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, files := range []string{
		"SNAPSHOT SEGMENT", "SEGMENT,SNAPSHOT", "--files SNAPSHOT,SEGMENT", "--files SEGMENT --files SNAPSHOT", "--files SEGMENT SNAPSHOT",
		strings.Join(all, " "),
	} {
		checkMetadata(t, []metadataCase{
			{"dump --cluster-metadata-decoder " + files, 0, both, "error"},
			{"dump --compact " + files + " orders-1", 0, "partition-change orders-1 ", "orders-0"},
			{"show " + files + " topic orders", 0, "topic orders at offset 163", ""},
			{"history " + files + " orders", 0, "topic orders created", ""},
			{"explain " + files + " orders-0", 0, "orders-0 is offline", ""},
			{"diff --from 34 " + files + " orders", 0, "cleanup.policy", ""},
			{"digest " + files, 0, "offset 163", ""},
			{"save -o " + t.TempDir() + " " + files, 0, "offset 163", ""},
		})
	}
	checkMetadata(t, []metadataCase{
		{"diff SEGMENT,SNAPSHOT@34 SNAPSHOT", 0, "--- offset 34|+++ offset 162", ""},
		{"diff --files SEGMENT @34", 0, "--- offset 34|+++ offset 163", ""},
		{"dump SEGMENT SEGMENT", 0, "", "error"},
		{"dump --files SEGMENT -b localhost:1", 2, "not both", ""},
		{"show DIR DIR/.", 1, "give one directory", ""},
		{"show SEGMENT ./SEGMENT", 1, "have the same offset", ""},
	})

	// Without a directory, the names of the files are valid topic names.
	t.Chdir(kafkaLog)
	checkMetadata(t, []metadataCase{
		{"dump " + kafkaSegment + "," + kafkaSnapshot, 0, both, ""},
		{"dump " + kafkaSegment + " " + kafkaSnapshot + " quorum-state", 0, both + "|skipped 1 file(s)", ""},
		{"show . quorum-state", 1, "there is no quorum-state", ""},
	})
}

func TestMetadataWarnsAboutAListOfFiles(t *testing.T) {
	other := t.TempDir()
	if err := os.CopyFS(other, os.DirFS(kafkaLog)); err != nil {
		t.Fatal(err)
	}
	segment := filepath.Join(other, kafkaSegment)
	withIndexes := segment
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		path := filepath.Join(other, name+".index")
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		withIndexes += " " + path
	}
	renamed := filepath.Join(other, "copy.checkpoint")
	if err := os.Rename(filepath.Join(other, kafkaSnapshot), renamed); err != nil {
		t.Fatal(err)
	}
	checkMetadata(t, []metadataCase{
		{"show " + renamed, 0, "the printed offsets are wrong", ""},
		{"show SNAPSHOT", 0, "", "wrong"},
		{"digest SNAPSHOT " + segment, 0, "the files come from 2 directories|offset 163", ""},
		{"digest SNAPSHOT ./SEGMENT", 0, "offset 163", "come from"},
		{"diff SNAPSHOT " + segment, 0, "", "come from"},
		{"digest " + withIndexes, 0, "skipped 5 file(s)|c.index and 2 more", "d.index"},
	})
}

func TestMetadataNamesAMissingFile(t *testing.T) {
	for _, command := range []string{"show", "dump", "history", "diff --from 1", "digest", "save"} {
		for _, files := range []string{"dta/0001.log", "0001.log", "SEGMENT DIR/0001.log", "SEGMENT,0001.log", "--files 0001.log"} {
			checkMetadata(t, []metadataCase{{command + " " + files, 1, "0001.log: no such file", "localhost|Dumping"}})
		}
	}
	checkMetadata(t, []metadataCase{
		{"explain SEGMENT 0001.log orders", 1, "0001.log: no such file", ""},
		{"dump dta/__cluster_metadata-0", 2, "dta/__cluster_metadata-0: no such file", "localhost"},
		{"save DIR -o x.checkpoint", 1, "x.checkpoint|takes an existing directory", ""},
		{"save DIR -o SNAPSHOT", 1, "takes an existing directory", ""},
		{"dump copy.log", 1, "there is no file copy.log", ""},
		{"dump SEGMENT copy.log", 1, "there is no file copy.log", ""},
	})
}

func TestMetadataFailsForANameThatNeverExisted(t *testing.T) {
	for _, command := range []string{"show", "dump", "history", "history --json", "diff --from 1", "explain"} {
		for _, name := range []string{"ordres", "topics/ordres", "orders/9", "gone/9", "brokers/9", "users/alcie", "configs/topics/ordres"} {
			checkMetadata(t, []metadataCase{{command + " DIR " + name, 1, "no ", "_RECORD"}})
		}
	}
	checkMetadata(t, []metadataCase{
		{"history DIR topics/gone", 0, "topic gone deleted", ""},
		{"history --from now DIR topics/gone", 0, "no changes found", ""},
		{"history DIR tokens", 0, "no changes found", ""},
		{"history DIR configs/brokers/1", 0, "no changes found", ""},
		{"dump DIR tokens", 0, "", "_RECORD"},
		{"dump DIR configs/brokers/1", 0, "", "_RECORD"},
		{"dump DIR configs/groups/unknown", 0, "", "_RECORD"},
		{"dump DIR configs/brokers/9", 1, "no record concerns", ""},
		{"dump DIR gone/0", 0, "REMOVE_TOPIC_RECORD", ""},
	})
}

func TestMetadataFindsTheLogOfANode(t *testing.T) {
	home := t.TempDir()
	data := filepath.Join(home, "data")
	if err := os.CopyFS(filepath.Join(data, metadataDir), os.DirFS(kafkaLog)); err != nil {
		t.Fatal(err)
	}
	node := " -c " + serverProperties(t, data)
	for _, command := range []string{"show", "dump --summary", "history", "diff @34", "explain orders", "digest", "save -o " + t.TempDir()} {
		checkMetadata(t, []metadataCase{
			{command + node, 0, "reading the node's files in " + data, ""},
			{command + node + " -b localhost:1", 2, "not both", ""},
			{command + " --files " + home, 1, "use the log directory " + data, ""},
		})
	}
	bucket := node + " --override klamm.remote.url=file://" + t.TempDir()
	checkMetadata(t, []metadataCase{
		{"dump DIR" + node, 2, "not both", ""},
		{"history" + bucket, 0, "the node's files", ""},
		{"show" + bucket, 1, "", "the node's files"},
	})
}

func TestMetadataDumpReadsStandardInput(t *testing.T) {
	snapshot, err := os.Open(filepath.Join(kafkaLog, kafkaSnapshot))
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	stdin := os.Stdin
	os.Stdin = snapshot
	defer func() { os.Stdin = stdin }()
	checkMetadata(t, []metadataCase{
		{"dump --summary -", 0, "snapshot standard input|partition ", ""},
		{"dump -", 1, "standard input: position 0: the file is empty", ""},
		{"show -", 2, "cannot read standard input", ""},
		{"history - orders", 2, "cannot read standard input", ""},
		{"diff - DIR", 2, "cannot read standard input", ""},
	})
}

func TestMetadataOfABrokerIncludesItsConfigs(t *testing.T) {
	set := func(broker, key, value string) record.Record {
		return &record.Config{ResourceType: metadata.ResourceBroker, ResourceName: broker, Name: key, Value: &value}
	}
	var log []byte
	for i, r := range []record.Record{
		&record.RegisterBroker{BrokerID: 1},
		set("1", "log.cleaner.threads", "3"),
		set("1", "ssl.key.password", "hunter2"),
		set("2", "num.io.threads", "4"),
		set("", "num.io.threads", "5"),
	} {
		log = append(log, record.EncodeBatch([]record.Record{r}, feature.Latest, int64(i), 1, 1000)...)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile(kafkaSegment, log, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"show", "show --json", "dump", "history", "history --json", "diff --from 0", "explain"} {
		for _, name := range []string{"brokers/1", "brokers/1/configs"} {
			checkMetadata(t, []metadataCase{{command + " . " + name, 0, "log.cleaner.threads", "num.io.threads|hunter2"}})
		}
	}
}

func TestMetadataSucceedsForAValidNameWithoutValues(t *testing.T) {
	for _, command := range []string{"show", "dump", "history", "history --json", "diff --from 1", "explain"} {
		for _, name := range []string{"acls", "tokens", "configs/brokers/1", "configs/groups/unknown"} {
			checkMetadata(t, []metadataCase{{command + " --to 27 DIR " + name, 0, "", "ACCESS_CONTROL|alice"}})
		}
	}
	checkMetadata(t, []metadataCase{
		{"show --at 27 DIR acls", 0, "acls: none at offset", ""},
		{"show --at 27 --json DIR acls", 0, "{}", "none"},
		{"show DIR voters", 1, "there is no voters", ""},
		{"show DIR configs/brokers/1/num.io.threads", 1, "there is no", ""},
		{"show DIR configs/groups/unknown/share.isolation.level", 1, "there is no", ""},
	})
}
