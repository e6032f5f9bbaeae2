package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// ProduceOptions say where and how records are produced.
type ProduceOptions struct {
	Topic string
	// Partition, if set, takes all records. Otherwise keys are hashed with murmur2, as by Kafka's Java producer.
	Partition *int32
	// Compression is none, gzip, snappy, lz4 or zstd. The default is none.
	Compression string
	// KeepPartitions sends each record to its own partition, unless that is negative.
	// KeepTimestamps keeps each record's timestamp, unless that is zero.
	KeepPartitions, KeepTimestamps bool
}

// givenPartition returns a negative number if the partitioner chooses the record's partition.
func (o ProduceOptions) givenPartition(r Record) int32 {
	switch {
	case o.Partition != nil:
		return *o.Partition
	case o.KeepPartitions:
		return r.Partition
	}
	return -1
}

var codecs = map[string]kgo.CompressionCodec{
	"": kgo.NoCompression(), "none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// MaxRecordBytes is the size of the largest record that Produce sends, whatever the topic allows.
const MaxRecordBytes = 64 << 20

// Produce writes the keys, values and headers of records to an existing topic, idempotently
// and with acks=all, until the channel is closed. It stops at the first error, and returns
// how many records were acknowledged.
func (c *Client) Produce(ctx context.Context, o ProduceOptions, records <-chan Record) (int64, error) {
	var refused refusals
	producer, err := call(ctx, c, func(ctx context.Context) (*producer, error) { return c.newProducer(ctx, o, &refused) })
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var acknowledged atomic.Int64
	timedOut := func(records string) {
		advice := errors.New("check the cluster with klamm cluster health")
		if last := refused.last.Load(); last != nil {
			advice = fmt.Errorf("the broker's last error was: %w", *last)
		}
		fail(fmt.Errorf("%s were not acknowledged within %v, and may or may not be stored; %w", records, c.cfg.Timeout, advice))
	}
	done := func(r *kgo.Record, err error) {
		switch {
		case err == nil:
			acknowledged.Add(1)
		case errors.Is(err, kerr.ClusterAuthorizationFailed): // InitProducerId accepts Write on any topic
			fail(convert(kerr.TopicAuthorizationFailed, "the principal may not write to any topic"))
		case errors.Is(err, context.Canceled):
			timedOut("records")
		case errors.Is(err, kerr.MessageTooLarge):
			size := fmt.Sprintf("%s has %d bytes", ordinalOf(r), len(r.Key)+len(r.Value))
			if refusal := refused.withMessage(err); refusal != nil { // the topic's limit may be unknown
				fail(fmt.Errorf("%w (%s; check the topic's max.message.bytes)", refusal, size))
			} else {
				fail(fmt.Errorf("%w: %s, and a batch may have %d (%s)", protocol.ErrMessageTooLarge, size, producer.maxBytes, producer.limitSource))
			}
		default:
			fail(cmp.Or(refused.withMessage(err), err))
		}
	}
	deadlines := deadlines{timeout: c.cfg.Timeout}
	for open, number := true, 1; open && ctx.Err() == nil; number++ {
		var r Record
		select {
		case <-ctx.Done():
		case r, open = <-records:
			if !open {
				break
			}
			if record, err := producer.convert(r, o); err != nil {
				fail(fmt.Errorf("record %d: %w", number, err))
			} else {
				producer.Produce(context.WithValue(deadlines.current(), ordinalKey{}, number), record, done)
			}
		}
	}
	// Even after an error, the records in flight may be stored and must be counted.
	flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
	defer cancel()
	if err := producer.Flush(flush); err != nil {
		timedOut(fmt.Sprint(producer.BufferedProduceRecords(), " records"))
	}
	return acknowledged.Load(), about("topic", o.Topic, context.Cause(ctx))
}

// ordinalKey is the key of a record's number in its context.
type ordinalKey struct{}

func ordinalOf(r *kgo.Record) string { return fmt.Sprint("record ", r.Context.Value(ordinalKey{})) }

// deadlines gives records a context that is cancelled after the timeout, and at most a second
// later. franz-go's own timeout counts from a record's timestamp, which may be years ago.
type deadlines struct {
	timeout time.Duration
	last    context.Context
	since   time.Time
}

func (d *deadlines) current() context.Context {
	if time.Since(d.since) > time.Second {
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(d.timeout+time.Second, cancel)
		d.last, d.since = ctx, time.Now()
	}
	return d.last
}

// givenOr keeps the partition of a record, and leaves a negative one to another partitioner.
type givenOr struct{ kgo.Partitioner }

func (g givenOr) ForTopic(topic string) kgo.TopicPartitioner {
	return givenOrForTopic{g.Partitioner.ForTopic(topic).(kgo.TopicBackupPartitioner)}
}

type givenOrForTopic struct{ kgo.TopicBackupPartitioner }

func (g givenOrForTopic) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || g.TopicBackupPartitioner.RequiresConsistency(r)
}

func (g givenOrForTopic) PartitionByBackup(r *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return g.TopicBackupPartitioner.PartitionByBackup(r, n, backup)
}

// producer is a client for one topic.
type producer struct {
	*kgo.Client
	partitions  int32
	maxBytes    int32  // of a batch
	limitSource string // where maxBytes comes from
	compacted   bool
}

// latestProducedTime is the last timestamp that franz-go sends correctly, in 2262.
var latestProducedTime = time.Unix(0, math.MaxInt64)

func (p *producer) convert(r Record, o ProduceOptions) (*kgo.Record, error) {
	out := &kgo.Record{Topic: o.Topic, Partition: o.givenPartition(r), Key: r.Key, Value: r.Value}
	if o.KeepTimestamps {
		out.Timestamp = r.Timestamp
	}
	switch {
	case out.Partition >= p.partitions:
		return nil, fmt.Errorf("it is of partition %d, but the topic has only %d; add partitions, or pass --repartition", out.Partition, p.partitions)
	case p.compacted && r.Key == nil:
		return nil, fmt.Errorf("%w: it has no key, which a compacted topic requires", protocol.ErrInvalidRecord)
	case out.Timestamp.After(latestProducedTime) || (!out.Timestamp.IsZero() && out.Timestamp.UnixMilli() < -1):
		return nil, fmt.Errorf("its timestamp %s is not between 1970 and 2262", out.Timestamp.Format(time.RFC3339))
	}
	out.Headers = slices.Grow(out.Headers, len(r.Headers))
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return out, nil
}

// produceConfigs returns the configs that decide what happens to a topic's new records. They are
// empty if the principal may only write.
func produceConfigs(ctx context.Context, from kmsg.Requestor, topic string) (map[string]string, error) {
	described, err := describeConfigs(ctx, from, []ConfigResource{TopicResource(topic)},
		"max.message.bytes", "cleanup.policy", "retention.ms", "message.timestamp.type")
	if err != nil && !isRefusal(err) {
		return nil, fmt.Errorf("read the configs of topic %q: %w", topic, err)
	}
	configs := make(map[string]string)
	for _, entry := range described[TopicResource(topic)] {
		configs[entry.Name] = text(entry.Value)
	}
	return configs, nil
}

func (c *Client) newProducer(ctx context.Context, o ProduceOptions, refused *refusals) (*producer, error) {
	codec, ok := codecs[o.Compression]
	if !ok {
		return nil, fmt.Errorf("%q is not a compression; expected none, gzip, snappy, lz4 or zstd", o.Compression)
	}
	t, err := c.topic(ctx, o.Topic)
	if err != nil {
		return nil, err
	}
	configs, err := produceConfigs(ctx, c.metadataSource(), o.Topic)
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.RecordPartitioner(givenOr{kgo.UniformBytesPartitioner(64<<10, true, true, nil)}),
		kgo.AllowIdempotentProduceCancellation(), kgo.StopProducerOnDataLossDetected(), kgo.MaxBufferedBytes(MaxRecordBytes),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := c.dialBroker(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return refused.watch(conn), nil
		}),
	}
	if o.Partition != nil {
		if _, err := selectPartitions(t, []int32{*o.Partition}); err != nil {
			return nil, err
		}
	}
	// A principal that may only write keeps franz-go's default, which is just below Kafka's.
	p := &producer{
		partitions:  int32(len(t.Partitions)),
		maxBytes:    1_000_012,
		limitSource: "an assumed limit; to use the topic's max.message.bytes, the principal needs DescribeConfigs on the topic",
		compacted:   strings.Contains(configs["cleanup.policy"], "compact"),
	}
	if limit, err := strconv.Atoi(configs["max.message.bytes"]); err == nil {
		p.maxBytes, p.limitSource = int32(max(512, min(limit, MaxRecordBytes))), "max.message.bytes"
	}
	p.Client, err = c.newKgo(append(opts, kgo.ProducerBatchMaxBytes(p.maxBytes))...)
	if err != nil {
		return nil, err
	}
	// The new client knows only the seed so far. Later it would ask any broker, even an unreachable one.
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_, _, _ = p.ProducerID(ctx) // the first record retries, or reports the error
	return p, nil
}
