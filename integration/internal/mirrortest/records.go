//go:build integration

package mirrortest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

// Isolation is an isolation level, as a client's configuration names it.
type Isolation string

// The isolation levels.
const (
	ReadUncommitted Isolation = "read_uncommitted"
	ReadCommitted   Isolation = "read_committed"
)

// Isolations are both levels.
var Isolations = []Isolation{ReadUncommitted, ReadCommitted}

// Write produces one batch for each value to a partition, without a producer ID or compression, so
// that every source accepts it. KEY=VALUE has a key, and KEY= is a tombstone.
func Write(w *harness.World, topic string, partition int32, values ...string) {
	w.T.Helper()
	client := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
	defer client.Close()
	w.Await(fmt.Sprint("partition ", partition, " of ", topic), func() bool { return len(w.Partitions(topic)) > int(partition) })
	for _, text := range values {
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(text)}
		if key, value, keyed := strings.Cut(text, "="); keyed {
			record.Key, record.Value = []byte(key), append([]byte(nil), value...)
		}
		check.NoError(w.T, client.ProduceSync(w.Within(), record).FirstErr())
	}
}

// LogStart returns the log start offset of a partition.
func LogStart(w *harness.World, topic string, partition int32) (offset int64) {
	w.T.Helper()
	w.Await("the start of "+topic, func() bool {
		resp, err := requests.ListOffsets(topic, requests.Earliest, partition).RequestWith(w.Within(), w.Client)
		if err != nil {
			return false
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return offset
}

// Read returns all records that franz-go decodes from a topic, by partition and offset, with the
// transaction markers. It sends its own fetches, because a consumer cannot tell that it has reached
// an end that is compacted or aborted.
func Read(w *harness.World, topic string, isolation Isolation) (records []*kgo.Record) {
	w.T.Helper()
	for partition := range int32(len(w.Ends(topic))) {
		opts := kgo.ProcessFetchPartitionOpts{Topic: topic, Partition: partition, KeepControlRecords: true, Offset: LogStart(w, topic, partition)}
		if isolation == ReadCommitted {
			opts.IsolationLevel = kgo.ReadCommitted()
		}
		for end := int64(-1); end < 0 || opts.Offset < end; {
			w.Await(fmt.Sprintf("offset %d of %s-%d", opts.Offset, topic, partition), func() bool {
				resp := fetch(w, opts, isolation)
				if resp == nil {
					return false
				}
				end = resp.HighWatermark
				if isolation == ReadCommitted {
					end = resp.LastStableOffset
				}
				fetched, next := kgo.ProcessFetchPartition(opts, resp, kgo.DefaultDecompressor(), nil)
				check.NoError(w.T, fetched.Err)
				advanced := next > opts.Offset
				records, opts.Offset = append(records, fetched.Records...), next
				return advanced || next >= end
			})
		}
	}
	return records
}

// fetch returns nil after an error.
func fetch(w *harness.World, at kgo.ProcessFetchPartitionOpts, isolation Isolation) *kmsg.FetchResponseTopicPartition {
	w.T.Helper()
	partitions := w.Partitions(at.Topic)
	i := slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == at.Partition })
	if i < 0 {
		return nil
	}
	req := requests.Fetch(at.Topic, clustertest.TopicID(w, at.Topic), requests.From(at.Partition, at.Offset))
	if isolation == ReadCommitted {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(w.Within(), w.Client.Broker(int(partitions[i].Leader)))
	if err != nil || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil
	}
	return &resp.Topics[0].Partitions[0]
}

// Values returns the committed records of a topic as OFFSET:VALUE or OFFSET:KEY=VALUE, separated by spaces.
func Values(w *harness.World, topic string) string {
	w.T.Helper()
	var values []string
	for _, r := range Read(w, topic, ReadCommitted) {
		switch {
		case r.Attrs.IsControl():
		case r.Key != nil:
			values = append(values, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
		default:
			values = append(values, fmt.Sprintf("%d:%s", r.Offset, r.Value))
		}
	}
	return strings.Join(values, " ")
}

// Describe returns a line for each record, with everything that a mirror must preserve.
func Describe(records []*kgo.Record) (lines []string) {
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%d@%d time %d key %#v value %q (null: %t) headers %q marker %t",
			r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Value == nil, r.Headers, r.Attrs.IsControl()))
	}
	return lines
}

// MustMatch stops the test at the first line in which the target differs from the source.
func MustMatch(t *testing.T, what string, target, source []string) {
	t.Helper()
	for i := range max(len(target), len(source)) {
		if got, want := target[min(i, len(target)):min(i+1, len(target))], source[min(i, len(source)):min(i+1, len(source))]; !slices.Equal(got, want) {
			t.Fatalf("%s: record %d of %d on the target is\n%s\nbut of %d on the source it is\n%s", what, i, len(target), got, len(source), want)
		}
	}
}

// MustBeEqual waits for the copy of topics that no longer change, and compares both clusters at both isolation levels.
func (m *Mirror) MustBeEqual(topics ...string) {
	t := m.Target.T
	t.Helper()
	for _, topic := range topics {
		m.AwaitCopy(topic)
		for _, isolation := range Isolations {
			MustMatch(t, topic+" with "+string(isolation), Describe(Read(m.Target, topic, isolation)), Describe(Read(m.Source.World, topic, isolation)))
		}
	}
}
