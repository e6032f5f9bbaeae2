package main

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// The variable names a closed port, so that an attempt to reach a cluster shows in the error.
func TestMetadataArguments(t *testing.T) {
	t.Setenv(cli.ServerVariable, "localhost:1")
	const cluster = "localhost:1: dial tcp"
	for _, test := range []struct {
		args      string
		code      int
		want, not string // substrings, separated by |
	}{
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
		{"explain DIR brokers/9", 1, "there is no broker 9", ""},
		{"dump --compact DIR orders-1", 0, "partition orders-1 ", "orders-0|brokers/"},
		{"dump --compact DIR brokers/1", 0, "register-broker brokers/1", "orders"},
		{"dump DIR odrers-1", 1, "no record concerns partition odrers-1 or topic odrers-1", ""},
		{"show DIR topic orders", 0, "topicId", ""},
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

		{"show DIR orders-0", 0, "leader: ", "topicId"},
		{"show DIR topics/orders/0", 0, "leader: ", "topicId"},
		{"show DIR topic:orders", 0, "topicId", ""},
		{"show DIR broker/1", 0, "securityProtocol: PLAINTEXT", ""},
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
		{"history DIR brokers/9", 0, "broker 9, up to|no changes found", ""},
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
	} {
		code, out, errs := klamm(strings.Fields("metadata " + strings.ReplaceAll(test.args, "DIR", "../../metadata/record/testdata/kafka"))...)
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
