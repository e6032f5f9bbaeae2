//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/promtest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// nameRules returns the absolute paths of the recording rules.
func nameRules(t *testing.T) []string {
	pattern, err := filepath.Abs("../../deploy/monitoring/names-*.yaml")
	check.NoError(t, err)
	return filesMatching(t, pattern)
}

func filesMatching(t *testing.T, pattern string) []string {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

// scrapeAsKafka starts a Prometheus whose targets have the labels that public dashboards select by.
func (w *monitored) scrapeAsKafka(rules ...string) *promtest.Server {
	config := fmt.Sprintf("rule_files: [%s]\nscrape_configs:\n- job_name: klamm\n  static_configs:\n", strings.Join(rules, ", "))
	for n, address := range w.listeners {
		job := "kafka-broker"
		if slices.Contains(w.Controllers, n) {
			job = "kafka-controller"
		}
		config += fmt.Sprintf("  - {targets: [%q], labels: {job: %s, kubernetes_pod_name: %q, %s}}\n", address, job, "c-"+address,
			"env: c, namespace: c, kafka_cluster: c, strimzi_io_cluster: c, strimzi_io_name: c-kafka")
	}
	return promtest.Start(w.World, w.T.TempDir(), config)
}

// joinGroup adds a member to a group that reads the topic orders.
func (w *monitored) joinGroup() *kgo.Client {
	return w.NewClient(kgo.ConsumerGroup("shipping"), kgo.ConsumeTopics("orders"))
}

func TestEveryRecordingRuleHasData(t *testing.T) {
	t.Parallel()
	w := withGroup(t)
	w.joinGroup()
	p := w.scrapeAsKafka(nameRules(t)...)
	for _, file := range nameRules(t) {
		for _, match := range regexp.MustCompile(`record: (\w+)`).FindAllStringSubmatch(string(check.ReadFile(t, file)), -1) {
			w.Await("data for "+match[1], func() bool { return p.HasData(match[1]) })
		}
	}
}

// TestOtherDashboards logs how many panels have data, with and without the recording rules.
// KLAMM_DASHBOARDS names a directory of Grafana dashboards (JSON) and of alert rules (YAML).
func TestOtherDashboards(t *testing.T) {
	dir := os.Getenv("KLAMM_DASHBOARDS")
	if dir == "" {
		t.Skip("KLAMM_DASHBOARDS is not set")
	}
	w := withGroup(t, "transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=2")
	plain, renamed := w.scrapeAsKafka(), w.scrapeAsKafka(nameRules(t)...)
	consumer, producer := w.joinGroup(), txntest.Start(w.World, "payments", txntest.V2)
	for start := time.Now(); time.Since(start) < 10*time.Second; {
		producer.Send("orders", 0, "a")
		producer.Commit()
		check.NoError(t, consumer.PollFetches(w.Within()).Err())
		check.NoError(t, consumer.CommitUncommittedOffsets(w.Within()))
		w.createInvalidTopics()
	}
	for _, file := range filesMatching(t, filepath.Join(dir, "*")) {
		var document any
		unmarshal := yaml.Unmarshal
		if filepath.Ext(file) == ".json" {
			unmarshal = json.Unmarshal
		}
		check.NoError(t, unmarshal(check.ReadFile(t, file), &document))
		panels := slices.DeleteFunc(panelsOf(document), panel.isUnrelated)
		empty := emptyPanels(renamed, panels)
		t.Logf("%s: of %d, %d have data without the rules and %d with them; empty: %q",
			filepath.Base(file), len(panels), len(panels)-len(emptyPanels(plain, panels)), len(panels)-len(empty), empty)
	}
}

// panel is a panel of a dashboard, or an alert without its threshold.
type panel struct {
	title   string
	queries []string
}

var (
	kafkaMetric = regexp.MustCompile(`\bkafka_[a-z]+_`)
	threshold   = regexp.MustCompile(`(>|<|==|!=) *[\d.]+\s*$`)
)

// isUnrelated reports whether a panel shows only the JVM, the machine or ZooKeeper.
func (p panel) isUnrelated() bool {
	return !slices.ContainsFunc(p.queries, func(q string) bool { return kafkaMetric.MatchString(q) && !strings.Contains(q, "zookeeper") })
}

func panelsOf(node any) (panels []panel) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			panels = append(panels, panelsOf(child)...)
		}
	case map[string]any:
		if query, ok := node["expr"].(string); ok {
			if node["alert"] != nil {
				query = threshold.ReplaceAllString(query, "")
			}
			return []panel{{fmt.Sprint(node["alert"]), []string{query}}}
		}
		own := panel{title: fmt.Sprint(node["title"])}
		for _, target := range panelsOf(node["targets"]) {
			own.queries = append(own.queries, target.queries...)
		}
		return append(panelsOf([]any{node["panels"], node["rows"], node["spec"], node["groups"], node["rules"]}), own)
	}
	return panels
}

// emptyPanels returns the titles of the panels in which no query has data.
func emptyPanels(p *promtest.Server, panels []panel) (titles []string) {
	variable := func(name string) string {
		switch name {
		case "env", "kubernetes_namespace", "strimzi_cluster_name":
			return "c"
		case "__rate_interval":
			return "1m"
		}
		return ".+"
	}
	for _, panel := range panels {
		if !slices.ContainsFunc(panel.queries, func(q string) bool { return q != "" && p.HasData(os.Expand(q, variable)) }) {
			titles = append(titles, panel.title)
		}
	}
	return titles
}
