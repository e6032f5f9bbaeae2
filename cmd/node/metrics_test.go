package node

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// metricNames returns the names that a running combined node has registered.
func metricNames(t *testing.T) []string {
	w := startWorld(t, "klamm.metrics.listener=127.0.0.1:"+freePorts(t, 1)[0])
	return slices.Compact(slices.Sorted(slices.Values(w.node.Metrics.Names())))
}

// A counter that first appeared with a value above 0 would hide that increase from Prometheus.
func TestAuthorizationCountersAreServedFromTheStart(t *testing.T) {
	early := make(chan []string, 1)
	startWatchedWorld(t, func(w *world, line string) {
		if strings.Contains(line, `"serving metrics"`) {
			early <- w.node.Metrics.Names()
		}
	}, "klamm.metrics.listener=127.0.0.1:"+freePorts(t, 1)[0])
	names := <-early
	for _, name := range []string{"klamm_authorization_denials_total", "klamm_audit_events_lost_total"} {
		if !slices.Contains(names, name) {
			t.Errorf("%s is not served while the metadata log loads", name)
		}
	}
}

// docs/reference/metrics.md names every metric, and no other.
func TestMetricsAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	_, tables, _ := strings.Cut(string(text), "\n## ")
	var documented []string
	for _, found := range regexp.MustCompile("`((?:kafka|klamm)_[a-z_]+)`").FindAllStringSubmatch(tables, -1) {
		documented = append(documented, found[1])
	}
	slices.Sort(documented)
	names := metricNames(t)
	for _, name := range names {
		if !slices.Contains(documented, name) {
			t.Errorf("%s is not in docs/reference/metrics.md", name)
		}
	}
	for i, name := range documented {
		if !slices.Contains(names, name) {
			t.Errorf("docs/reference/metrics.md has %s, which the node does not serve", name)
		}
		if i > 0 && documented[i-1] == name {
			t.Errorf("docs/reference/metrics.md has %s twice", name)
		}
	}
}

// Every name that starts with kafka_ is that of a Kafka 4.4 bean under the JMX exporter's usual
// rules. testdata/beans.txt comes from a combined node with a topic and a group, so the test lists
// the beans that such a node lacks.
func TestMetricsAreKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/beans.txt")
	if err != nil {
		t.Fatal(err)
	}
	beans := make(map[string]bool)
	for bean := range strings.Lines(string(text)) {
		beans[exported(strings.TrimSpace(bean))] = true
	}
	elsewhere := []string{
		// Beans of brokers with follower replicas and replication throttles.
		"kafka_server_fetcherlagmetrics_consumerlag",
		"kafka_server_leaderreplication_byte_rate", "kafka_server_followerreplication_byte_rate",
		// Attributes of kafka.server:type=Produce, Fetch, Request and ControllerMutation, which
		// exist for clients with a quota.
		"kafka_server_produce_byte_rate", "kafka_server_produce_throttle_time",
		"kafka_server_fetch_byte_rate", "kafka_server_fetch_throttle_time",
		"kafka_server_request_request_time", "kafka_server_request_throttle_time",
		"kafka_server_controllermutation_mutation_rate", "kafka_server_controllermutation_throttle_time",
		// Beans that exist once a share group has consumed, and has written dead letters.
		"kafka_server_sharepartitionmetrics_inflightmessagecount", "kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total",
		"kafka_server_sharegroupmetrics_deadletterqueuerecordcount_count",
		// An attribute of kafka.server:type=share-coordinator-metrics.
		"kafka_server_share_coordinator_metrics_write_total",
		// The bean kafka.network:type=RequestChannel,name=RequestQueueSize.
		"kafka_network_requestchannel_requestqueuesize",
		// A bean of older Kafka versions.
		"kafka_controller_controllerstats_leaderelectionrateandtimems_count",
		// Attributes of kafka.server:type=raft-metrics and type=broker-metadata-metrics.
		"kafka_server_raft_metrics_current_leader", "kafka_server_raft_metrics_current_epoch",
		"kafka_server_broker_metadata_metrics_last_applied_record_offset",
		// Attributes of kafka.server:type=transaction-coordinator-metrics.
		"kafka_server_transaction_coordinator_metrics_partition_load_time_max",
		"kafka_server_transaction_coordinator_metrics_partition_load_time_avg",
	}
	// Beans of brokers with tiered storage.
	for _, name := range []string{"copylagbytes", "copylagsegments", "logsizebytes", "logmetadatacount", "copybytes_total", "fetchbytes_total"} {
		elsewhere = append(elsewhere, "kafka_server_brokertopicmetrics_remote"+name)
	}
	// Beans of kafka.network:type=RequestMetrics.
	for _, name := range []string{"requests_total", "errors_total", "requestqueuetimems", "localtimems", "remotetimems", "totaltimems"} {
		elsewhere = append(elsewhere, "kafka_network_requestmetrics_"+name)
	}
	// Gauges that a broker has only on Linux.
	elsewhere = append(elsewhere, "kafka_server_kafkaserver_linux_disk_read_bytes", "kafka_server_kafkaserver_linux_disk_write_bytes")
	// Attributes of kafka.server:type=raft-metrics and raft-channel-metrics, as Strimzi names them.
	for _, attribute := range []string{
		"current_leader", "current_epoch", "current_state", "current_vote", "high_watermark", "log_end_offset",
		"append_records_rate", "fetch_records_rate", "commit_latency_avg",
	} {
		elsewhere = append(elsewhere, "kafka_server_raftmetrics_"+attribute)
	}
	for _, attribute := range []string{"incoming_byte_total", "outgoing_byte_total", "request_total", "response_total"} {
		elsewhere = append(elsewhere, "kafka_server_raftchannelmetrics_"+attribute)
	}
	// Attributes of kafka.server:type=socket-server-metrics.
	for _, attribute := range []string{
		"successful-authentication-total", "successful-authentication-no-reauth-total", "failed-authentication-total",
		"successful-reauthentication-total", "failed-reauthentication-total", "expired-connections-killed-count", "connection-count",
	} {
		elsewhere = append(elsewhere, "kafka_server_socket_server_metrics_"+strings.ReplaceAll(attribute, "-", "_"))
	}
	// Attributes of kafka.server:type=group-coordinator-metrics.
	for _, attribute := range []string{
		"group-count", "consumer-group-count", "share-group-count", "streams-group-count", "group-completed-rebalance-count",
		"consumer-group-rebalance-count", "share-group-rebalance-count", "streams-group-rebalance-count",
	} {
		elsewhere = append(elsewhere, "kafka_server_group_coordinator_metrics_"+strings.ReplaceAll(attribute, "-", "_"))
	}
	for _, name := range metricNames(t) {
		if strings.HasPrefix(name, "kafka_") && !beans[name] && !slices.Contains(elsewhere, name) {
			t.Errorf("%s is no bean of Kafka's", name)
		}
	}
}

// exported returns the exporter's name for a bean, given as DOMAIN:type=TYPE,name=NAME ATTRIBUTE.
func exported(bean string) string {
	name, attribute, _ := strings.Cut(bean, " ")
	domain, keys, _ := strings.Cut(name, ":")
	parts := []string{strings.ReplaceAll(domain, ".", "_")}
	for key := range strings.SplitSeq(keys, ",") {
		if k, v, _ := strings.Cut(key, "="); k == "type" || k == "name" {
			parts = append(parts, v)
		}
	}
	out := strings.Join(parts, "_")
	if short, ok := strings.CutSuffix(out, "PerSec"); ok && attribute == "Count" {
		out = short + "_total"
	} else if attribute == "Count" {
		out += "_count"
	}
	return strings.ToLower(strings.ReplaceAll(out, "-", "_"))
}
