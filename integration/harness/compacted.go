//go:build integration

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// EagerCompaction are topic configs under which everything is compacted at once, the active
// segment included, and tombstones expire right after.
var EagerCompaction = []string{"cleanup.policy=compact", "max.compaction.lag.ms=100", "delete.retention.ms=100"}

// SetTopicConfigs sets configs, each given as KEY=VALUE.
func (w *World) SetTopicConfigs(topic string, configs ...string) {
	w.T.Helper()
	req := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeTopic, topic, allowCompaction(configs)...))
	if code := Ask[*kmsg.IncrementalAlterConfigsResponse](w, req).Resources[0].ErrorCode; code != 0 {
		w.T.Fatalf("configure %s: %v", topic, protocol.Error(code))
	}
}

// Put produces records, each given as KEY=VALUE, or as KEY alone for a tombstone. It returns
// the offset after the last.
func (w *World) Put(topic string, pairs ...string) int64 {
	w.T.Helper()
	var records []*kgo.Record
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: append([]byte(nil), value...)})
	}
	if err := w.Client.ProduceSync(w.Within(), records...).FirstErr(); err != nil {
		w.T.Fatalf("produce to %s: %v", topic, err)
	}
	return records[len(records)-1].Offset + 1
}

// ReplicaRecords returns the records that one broker serves of partition 0, as franz-go
// decodes them. It returns nil if the broker responds with an error.
func (w *World) ReplicaRecords(id int32, topic string, readCommitted bool) (records []*kgo.Record) {
	w.T.Helper()
	req, opts := kmsg.NewPtrFetchRequest(), kgo.ProcessFetchPartitionOpts{Topic: topic}
	if readCommitted {
		req.IsolationLevel, opts.IsolationLevel = 1, kgo.ReadCommitted()
	}
	topicID := AskAt[*kmsg.MetadataResponse](w, id, MetadataRequest(topic)).Topics[0].TopicID
	for {
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{requests.From(0, opts.Offset)}}}
		resp := AskAt[*kmsg.FetchResponse](w, id, req)
		fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil {
			return nil
		}
		if next == opts.Offset {
			return records
		}
		records, opts.Offset = append(records, fetched.Records...), next
	}
}

// Pairs returns the records of a replica of partition 0 in the form that Put takes.
func (w *World) Pairs(id int32, topic string) (pairs []string) {
	w.T.Helper()
	for _, r := range w.ReplicaRecords(id, topic, true) {
		pairs = append(pairs, strings.TrimSuffix(fmt.Sprintf("%s=%s", r.Key, r.Value), "="))
	}
	return pairs
}

// FirstDirtyOffset returns how far the node has compacted partition 0, by its checkpoint.
func (n *Node) FirstDirtyOffset(topic string) int64 {
	logDir := filepath.Dir(n.Data(topic + "-0"))
	checkpoint, _ := os.ReadFile(filepath.Join(logDir, "cleaner-offset-checkpoint")) // missing before the first pass
	_, rest, _ := strings.Cut(string(checkpoint), "\n"+topic+" 0 ")
	text, _, _ := strings.Cut(rest, "\n")
	offset, _ := strconv.ParseInt(text, 10, 64)
	return offset
}

// RemovalHeldBy reports whether expired tombstones of partition 0 wait on the node for a
// replica. The node needs WithMetrics.
func (n *Node) RemovalHeldBy(topic string, replica int32, reason string) bool {
	series, _ := n.Metrics()
	_, ok := series[fmt.Sprintf(`klamm_cleaner_removal_held_seconds{partition="0",reason=%q,replica="%d",topic=%q}`, reason, replica, topic)]
	return ok
}
