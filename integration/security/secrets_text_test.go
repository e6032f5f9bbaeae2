//go:build integration

package security

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
)

// hostile tries to clear the screen in two ways, to reverse the text, and to start a line.
const hostile = "x\x1b[2J\u009b2J\x7f\u202e\r\nFORGED"

func expectHarmless(t *testing.T, what, text string, isJSON bool) {
	t.Helper()
	if !strings.Contains(text, "FORGED") {
		t.Errorf("%s does not show the client's text at all", what)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		control := strings.ContainsFunc(line, func(c rune) bool { return unicode.IsControl(c) || c == '\u202e' })
		if control || !utf8.ValidString(line) || strings.HasPrefix(line, "FORGED") || isJSON && !json.Valid([]byte(line)) {
			t.Errorf("%s has the line %q", what, line)
		}
	}
}

// sendHostileText puts the text wherever a client can name something.
func sendHostileText(t *testing.T, n *harness.Node) {
	w := n.World(kgo.ClientID(hostile))
	clustertest.Configure(w, kmsg.ConfigResourceTypeBrokerLogger, "1", "root=TRACE")
	clustertest.Configure(w, kmsg.ConfigResourceTypeBroker, "1", hostile+"="+hostile)
	clustertest.Configure(w, kmsg.ConfigResourceTypeBroker, "1", "listener.name.external.ssl.keystore.location=\u009b\u202eFORGED")
	clustertest.Configure(w, kmsg.ConfigResourceTypeGroupConfig, hostile, "consumer.session.timeout.ms=50000")
	addUser(w, hostile)

	quota := harness.Quota("user=x client-id=x", "producer_byte_rate=1000")
	quota.Entity[0].Name, quota.Entity[1].Name = new(hostile), new(hostile)
	if code := harness.Ask[*kmsg.AlterClientQuotasResponse](w, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{quota}}).Entries[0].ErrorCode; code != 0 {
		t.Fatalf("set a quota: error %d", code)
	}
	clustertest.Allow(w, requests.Allow(kmsg.ACLResourceTypeTopic, hostile, "User:"+hostile, kmsg.ACLOperationRead))

	w.CreateOn("orders", []int32{1})
	record := &kgo.Record{Topic: "orders", Key: []byte(hostile), Value: []byte(hostile), Headers: []kgo.RecordHeader{{Key: hostile + "\x9b"}}}
	check.NoError(t, w.Client.ProduceSync(w.Within(), record).FirstErr())
	member := w.NewClient(kgo.ConsumerGroup(hostile), kgo.ConsumeTopics("orders"))
	check.NoError(t, member.CommitRecords(w.Within(), member.PollFetches(w.Within()).Records()...))
	member.Close()
}

func TestClientsCannotForgeOutput(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "stored, but without effect")
	for _, format := range []string{"json", "text"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			n := harness.Configured(t, harness.Klamm, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
				"super.users=User:ANONYMOUS", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
			n.Format()
			n.Wrap("sh", "-c", `exec "$@" --log-format `+format, "sh")
			n.Restart()
			sendHostileText(t, n)
			n.Stop()
			expectHarmless(t, "the log", n.Log(), format == "json")
			if format == "text" {
				return
			}
			for _, command := range []string{
				"metadata dump DIR", "metadata dump --json DIR", "metadata show --fields DIR", "metadata show --show-secrets DIR", "metadata diff DIR@1 DIR",
				"metadata history DIR --last 0", "metadata history DIR --fields", "metadata diff --fields DIR@1 DIR", "metadata explain DIR acls",
				"metadata history DIR acl", "metadata history DIR config brokers/1", "metadata history --json DIR config brokers/1", "log dump --records DIR",
			} {
				out := harness.MustRun(t, strings.Fields(strings.ReplaceAll(command, "DIR", n.Data()))...)
				expectHarmless(t, command, out, strings.Contains(command, "--json"))
			}
			expectHarmless(t, "metadata history of a user", harness.MustRun(t, "metadata", "history", n.Data(), "user", hostile), false)
		})
	}
}
