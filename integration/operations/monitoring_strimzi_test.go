//go:build integration

package operations

import (
	"fmt"
	"testing"
)

func TestMetricsOfStrimzisDashboards(t *testing.T) {
	t.Parallel()
	w := combinedMonitored(t, "min.insync.replicas=2")
	w.Restart()
	leader := w.Controller()
	others := w.Others(leader)
	active, follower, third := w.Node(leader), w.Node(others[0]), w.Node(others[1])
	w.CreateOn("t", []int32{others[0], leader, others[1]})
	w.Produce("t", "a")

	const raft, channel = "kafka_server_raftmetrics_", "kafka_server_raftchannelmetrics_"
	const partition = `kafka_cluster_partition_%s{partition="0",topic="t"}`
	for series, ok := range map[string]func(float64) bool{
		raft + `current_state{current_state="leader"}`: is(1),
		raft + "current_vote":                          is(float64(leader)),
		raft + "append_records_rate":                   positive,
		raft + "commit_latency_avg":                    positive,
		channel + "request_total":                      positive,
		channel + "response_total":                     positive,
	} {
		w.awaitMetric(active, series, ok)
	}
	for series, ok := range map[string]func(float64) bool{
		raft + `current_state{current_state="follower"}`: is(1),
		raft + "current_leader":                          is(float64(leader)),
		raft + "current_epoch":                           positive,
		raft + "high_watermark":                          positive,
		raft + "log_end_offset":                          positive,
		raft + "fetch_records_rate":                      positive,
		channel + "incoming_byte_total":                  positive,
		channel + "outgoing_byte_total":                  positive,
		fmt.Sprintf(partition, "replicascount"):          is(3),
		fmt.Sprintf(partition, "atminisr"):               is(0),
		fmt.Sprintf(partition, "underminisr"):            is(0),
		"kafka_log_logmanager_offlinelogdirectorycount":  is(0),

		`kafka_server_socket_server_metrics_connection_count{listener="PLAINTEXT"}`:   positive,
		`klamm_request_duration_seconds_count{request="Produce",role="broker"}`:       positive,
		`klamm_request_duration_seconds_count{request="FetchFollower",role="broker"}`: positive,
	} {
		w.awaitMetric(follower, series, ok)
	}

	third.Kill()
	w.awaitMetric(follower, fmt.Sprintf(partition, "atminisr"), is(1))
	w.SetTopicConfigs("t", "min.insync.replicas=3")
	w.awaitMetric(follower, fmt.Sprintf(partition, "underminisr"), is(1))
}
