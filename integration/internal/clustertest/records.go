//go:build integration

package clustertest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/tiertest"
)

// Codecs are the compression codecs by name.
var Codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// Record is a record with one header, whose key is "h".
type Record struct{ Key, Value, Header string }

// Sample returns the same records of various sizes at each call.
func Sample(count int) []Record {
	records := make([]Record, count)
	for i := range records {
		records[i] = Record{fmt.Sprintf("key-%d", i%1000), fmt.Sprintf("value-%06d-%0*d", i, i%60, i*7919), fmt.Sprintf("header-%d", i%7)}
	}
	return records
}

// Write produces records to the first partition of a topic.
func Write(w *harness.World, topic string, records []Record, opts ...kgo.Opt) {
	w.T.Helper()
	client := w.NewClient(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(len(records)+1), kgo.StopProducerOnDataLossDetected())...)
	defer client.Close()
	var sent []*kgo.Record
	for _, r := range records {
		sent = append(sent, &kgo.Record{Topic: topic, Key: []byte(r.Key), Value: []byte(r.Value), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(r.Header)}}})
	}
	check.NoError(w.T, client.ProduceSync(w.Within(), sent...).FirstErr())
}

// Read consumes at least count records of a partition, whose offsets must count up from 0.
func Read(w *harness.World, topic string, partition int32, count int) (records []*kgo.Record) {
	w.T.Helper()
	tiertest.BeforeRead(w.T, w.Client, topic)
	client := w.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(0)}}))
	defer client.Close()
	for len(records) < count {
		fetches := client.PollFetches(w.Within())
		if err := fetches.Err(); err != nil {
			w.T.Fatalf("read %d of %d records of %s-%d: %v", len(records), count, topic, partition, err)
		}
		records = append(records, fetches.Records()...)
	}
	for i, r := range records {
		if r.Offset != int64(i) {
			w.T.Fatalf("record %d of %s-%d has offset %d", i, topic, partition, r.Offset)
		}
	}
	return records
}

// MustRead stops the test unless the first partition of a topic holds these records.
func MustRead(w *harness.World, topic string, want []Record) {
	w.T.Helper()
	var got []Record
	for _, r := range Read(w, topic, 0, len(want)) {
		record := Record{Key: string(r.Key), Value: string(r.Value)}
		for _, h := range r.Headers {
			if h.Key == "h" {
				record.Header = string(h.Value)
			}
		}
		got = append(got, record)
	}
	MustEqual(w.T, got, want)
}

// MustEqual stops the test at the first record that differs.
func MustEqual(t *testing.T, got, want []Record) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("record %d of %d is %+v, want %+v", i, len(got), got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d records, want %d", len(got), len(want))
	}
}

// Numbered returns count distinct values with a prefix.
func Numbered(prefix string, count int) (values []string) {
	for i := range count {
		values = append(values, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return values
}
