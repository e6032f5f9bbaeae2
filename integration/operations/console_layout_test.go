//go:build integration

package operations

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/pagetest"
)

const (
	longTopic     = "prod.payments.transactions.settled.v1"
	longChangelog = "fraud-detection-service-v2-KSTREAM-AGGREGATE-STATE-STORE-0000000014-changelog"
	longGroup     = "com.example.payments.settlement-reconciliation.nightly"
	longUser      = "svc-payments-settlement-reconciliation-prod"
	userPassword  = "not-for-the-page"
)

// startBusyConsole fills a cluster of three nodes with long names, and with something for every page.
func startBusyConsole(t *testing.T) (*site, *harness.Cluster) {
	bucket := t.TempDir()
	c := harness.StartCluster(t, 3, "offsets.topic.num.partitions=15", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		"remote.log.storage.system.enable=true", "klamm.remote.url=file://"+bucket, "klamm.backup.interval.ms=250",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	w := harness.NewWorld(t, c)
	w.CreateOn(longTopic, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w.CreateOn(longChangelog, []int32{2, 3, 1})
	w.CreateOn("orders", []int32{1, 2})
	w.CreateOn("prices", []int32{3})
	cluster, err := admin.New(admin.Config{Servers: w.Bootstrap(), Timeout: time.Minute})
	check.NoError(t, err)
	t.Cleanup(cluster.Close)
	check.NoError(t, cluster.SetPassword(w.Within(), admin.Credential{User: longUser, Mechanism: "SCRAM-SHA-512", Iterations: 4096}, userPassword))
	check.NoError(t, cluster.AlterQuota(w.Within(), admin.QuotaEntity{"user": new(longUser), "client-id": nil},
		admin.QuotaChanges{"producer_byte_rate": new(float64(10 << 20)), "request_percentage": new(200.0)}))
	check.NoError(t, cluster.AddACLs(w.Within(), []admin.ACL{{
		Principal: "User:" + longUser, Host: "*", Operation: kmsg.ACLOperationWrite, Permission: kmsg.ACLPermissionTypeAllow,
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: longTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral,
	}}))
	s := startConsole(w, "--allow-changes", "--remote-dir", bucket)
	s.AwaitText("/", "Records/s 0")

	var records []*kgo.Record
	for i := range 90 {
		records = append(records, &kgo.Record{
			Topic: longTopic, Partition: int32(i % 3), Key: fmt.Appendf(nil, "c-%02d", i%17), Headers: []kgo.RecordHeader{{Key: "trace-id", Value: fmt.Appendf(nil, "%016x", i*7919)}},
			Value: fmt.Appendf(nil, `{"id":"pay-%05d","amount":%d.95,"currency":"EUR","settled":true,"customer":{"name":"Ada Example","tags":["new","eu"]},"note":null}`, i, 7*i),
		})
	}
	check.NoError(t, w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.Within(), records...).FirstErr())
	w.Commit(longGroup, longTopic, 12)
	w.NewClient(kgo.ConsumerGroup("billing"), kgo.ClientID(longUser), kgo.ConsumeTopics(longTopic, longChangelog)).PollFetches(w.Within())
	producer := w.NewClient(kgo.TransactionalID(longGroup+"-0"), kgo.TransactionTimeout(10*time.Minute))
	check.NoError(t, producer.BeginTransaction())
	check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: longChangelog, Value: []byte("open")}).FirstErr())
	s.AwaitText("/", longGroup+" Empty at least 18")
	s.Await("three recovery points", func() bool {
		_, page := s.Get("/backup")
		return strings.Count(page, `data-label="Point"`) >= 3
	})
	return s, c
}

// checkLayout checks the current page at two widths. KLAMM_SCREENSHOTS names a directory for pictures of both.
func (b *browser) checkLayout(name string) {
	b.T.Helper()
	script, err := os.ReadFile("testdata/console_layout.js")
	check.NoError(b.T, err)
	for _, width := range []int{400, 1360} {
		b.resize(width, 860)
		if faults := b.evaluate(string(script)); faults != "" {
			b.T.Errorf("%s at %d px:\n%s", name, width, faults)
		}
		if dir := os.Getenv("KLAMM_SCREENSHOTS"); dir != "" {
			b.screenshot(filepath.Join(dir, fmt.Sprintf("%d-%s.png", width, name)))
		}
	}
}

// The gate checks what the pages say, and the soak test also their layout.
func TestLongNamesAndADeadNodeInChromium(t *testing.T) {
	t.Parallel()
	s, c := startBusyConsole(t)
	s.Shows("/", http.StatusOK, "Total lag at least", "% on broker", "Backup age", longTopic)
	s.AwaitText("/", "Latest changes Timeline When Kind Change Cause")
	var b *browser
	if harness.Soaking() {
		b = s.browse()
		b.open(s.URL + "/")
		b.checkLayout("healthy")
	}
	s.Shows("/users", http.StatusOK, longUser+" SCRAM-SHA-512 4,096 iterations", "!"+userPassword)
	s.Shows("/quotas", http.StatusOK, "user "+longUser+" client-id default 10.0 MiB/s producer_byte_rate 200% of a core")
	s.Shows("/transactions", http.StatusOK, longGroup+"-0 Ongoing", longChangelog+"-0 from offset 0, 1 held back")
	startConsole(s.World).Shows("/backup", http.StatusOK, "Brokers report only these points", "Interval 250 ms")

	c.Node(3).Kill()
	s.AwaitText("/", "offline Broker 3 is down 1 prices")
	s.AwaitText("/groups", "billing classic Stable")
	s.AwaitText("/brokers", "– down")
	overview := s.Shows("/", http.StatusOK, "What to do: A dead node", "klamm cluster quorum replace", "Impaired partitions State Cause Count Topics offline")
	if text := pagetest.Text(overview); strings.Count(text, " 3 down ") != 2 {
		t.Errorf("the broker and the voter are not both down: %s", text)
	}
	manual, _, _ := strings.Cut(s.Link(overview, "remove it"), "#")
	s.Shows(manual, http.StatusOK, "Remove a node")

	if harness.Soaking() {
		b.checkAllPages()
	}
}

func (b *browser) checkAllPages() {
	for _, page := range [][2]string{
		{"overview", "/"},
		{"topics", "/topics"},
		{"groups", "/groups"},
		{"transactions", "/transactions"},
		{"brokers", "/brokers"},
		{"broker", "/broker?id=1"},
		{"broker-down", "/broker?id=3"},
		{"broker-configs", "/broker?id=1&view=configs&set=1"},
		{"topic", "/topic?name=" + longChangelog},
		{"topic-groups", "/topic?view=groups&name=" + longTopic},
		{"topic-producers", "/topic?view=producers&name=" + longChangelog},
		{"topic-acls", "/topic?view=acls&name=" + longTopic},
		{"topic-configs", "/topic?view=configs&name=" + longTopic},
		{"browse", "/records?committed=1&name=" + longTopic},
		{"record", "/record?partition=0&offset=3&name=" + longTopic},
		{"group", "/group?id=" + longGroup},
		{"group-partitions", "/group?id=billing"},
		{"members", "/group?id=billing&view=members"},
		{"rebalances", "/group?id=billing&view=rebalances"},
		{"users", "/users"},
		{"acls", "/acls"},
		{"quotas", "/quotas"},
		{"backup", "/backup"},
		{"timeline", "/timeline"},
		{"state", "/state"},
		{"settings", "/state?view=settings"},
		{"diff", "/diff?q=topics/prod"},
		{"explain", "/explain?name=" + longTopic},
		{"contents", "/manual"},
		{"manual", "/manual?page=operate/runbook.md"},
		{"missing", "/topic?name=" + longTopic + ".absent"},
	} {
		b.open(b.URL + page[1])
		b.checkLayout(page[0])
	}
	b.checkRecordsUnfold()
	b.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": "dark"}}}, new(struct{}))
	b.checkLayout("records-dark")
	b.checkForms()
}

func (b *browser) checkRecordsUnfold() {
	if text := b.open(b.URL + "/search?name=" + longTopic); strings.Contains(text, "trace-id") {
		b.T.Errorf("the rows are not folded: %s", text)
	}
	visible, err := strconv.Atoi(b.evaluate(`[...document.querySelectorAll(".records summary")].filter(e => e.getBoundingClientRect().bottom < innerHeight).length`))
	if err != nil || visible < 18 {
		b.T.Errorf("a window of 860 px shows %d records, want at least 18: %v", visible, err)
	}
	b.evaluate(`document.querySelectorAll(".records summary")[1].click()`)
	check.Contains(b.T, b.text(), `"currency": "EUR"`, "trace-id")
	if colours := b.evaluate(`new Set([...document.querySelectorAll("details[open] i")].map(e => getComputedStyle(e).color)).size`); colours != "3" {
		b.T.Errorf("the JSON has %s colours, want 3", colours)
	}
	b.checkLayout("records")
}

func (b *browser) checkForms() {
	b.open(b.URL + "/")
	b.evaluate(`document.querySelector(".help summary").click()`)
	b.checkLayout("advice")
	for _, form := range []struct {
		name, path, verb string
		fields           []string
	}{
		{"new-topic", "/new-topic", "Create the topic", []string{"name", longTopic + ".retries", "replicas", "2", "configs", "retention.ms=3600000"}},
		{"send", "/send?name=" + longTopic, "Send the record", []string{"key", "c-01", "value", `{"id": "pay-1", "amount": 9.95}`, "headers", "source=console"}},
		{"reset", "/reset?id=" + longGroup, "Reset the offsets", []string{"to", "-5", "topic", longTopic}},
	} {
		b.open(b.URL + form.path)
		b.fill(form.fields...)
		b.checkLayout(form.name)
		b.click("Review")
		b.checkLayout(form.name + "-review")
		check.Contains(b.T, b.click(form.verb), "Done")
		b.checkLayout(form.name + "-done")
	}
}
