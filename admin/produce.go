package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceOptions say where and how records are produced.
type ProduceOptions struct {
	Topic string
	// Partition, if set, takes all records. Otherwise keys are hashed as by Kafka's producer.
	Partition *int32
	// Compression is none, gzip, snappy, lz4 or zstd. The default is none.
	Compression string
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
	producer, err := call(ctx, c, func(ctx context.Context) (*kgo.Client, error) { return c.newProducer(ctx, o, &refused) })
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
	done := func(_ *kgo.Record, err error) {
		switch {
		case err == nil:
			acknowledged.Add(1)
		case errors.Is(err, kerr.ClusterAuthorizationFailed): // InitProducerId accepts Write on any topic
			fail(convert(kerr.TopicAuthorizationFailed, "the principal may not write to any topic"))
		case errors.Is(err, kgo.ErrRecordTimeout) && refused.last.Load() != nil:
			timedOut("records")
		default:
			fail(err)
		}
	}
	for open := true; open && ctx.Err() == nil; {
		var r Record
		select {
		case <-ctx.Done():
		case r, open = <-records:
			if open {
				producer.Produce(context.WithoutCancel(ctx), producedRecord(r, o), done)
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

func producedRecord(r Record, o ProduceOptions) *kgo.Record {
	out := &kgo.Record{Topic: o.Topic, Key: r.Key, Value: r.Value}
	if o.Partition != nil {
		out.Partition = *o.Partition
	}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return out
}

func (c *Client) newProducer(ctx context.Context, o ProduceOptions, refused *refusals) (*kgo.Client, error) {
	codec, ok := codecs[o.Compression]
	if !ok {
		return nil, fmt.Errorf("%q is not a compression; expected none, gzip, snappy, lz4 or zstd", o.Compression)
	}
	t, err := c.topic(ctx, o.Topic)
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.RecordDeliveryTimeout(max(c.cfg.Timeout, time.Second)),
		kgo.AllowIdempotentProduceCancellation(), kgo.StopProducerOnDataLossDetected(), kgo.MaxBufferedBytes(2 * MaxRecordBytes),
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
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	// A principal that may only write keeps franz-go's default, which is just below Kafka's.
	limits, _ := describeConfigs(ctx, c.kgo, []ConfigResource{TopicResource(o.Topic)}, "max.message.bytes")
	for _, entry := range limits[TopicResource(o.Topic)] {
		if limit, err := strconv.Atoi(text(entry.Value)); err == nil {
			opts = append(opts, kgo.ProducerBatchMaxBytes(int32(max(512, min(limit, MaxRecordBytes)))))
		}
	}
	return c.newKgo(opts...)
}
