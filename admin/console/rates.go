package console

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// maxSampledPartitions limits the memory of the rates.
const maxSampledPartitions = 100_000

// rate is the change per second of a high watermark and of a log's size. An unknown change is
// NaN, so that a sum with an unknown part is unknown.
type rate struct{ records, bytes float64 }

func unknownRate() rate { return rate{math.NaN(), math.NaN()} }

func (r rate) plus(other rate) rate { return rate{r.records + other.records, r.bytes + other.bytes} }

func (r rate) recordsText() string {
	switch {
	case math.IsNaN(r.records):
		return "–"
	case r.records > 0 && r.records < 10:
		return fmt.Sprintf("%.2g", r.records)
	}
	return number(int64(math.Round(r.records)))
}

func (r rate) growthText() string {
	if math.IsNaN(r.bytes) {
		return "–"
	}
	return choose(r.bytes < 0, "−", "") + size(int64(math.Ceil(math.Abs(r.bytes)))) + "/s"
}

// partitionSample is a partition at one time, and its rate since the sample before.
type partitionSample struct {
	topicID              protocol.UUID
	highWatermark, bytes int64 // -1 if unknown
	rate                 rate
}

// rates is one round of samples. It is not modified after it is published.
type rates struct {
	time       time.Time
	partitions map[protocol.TopicPartition]partitionSample
}

// deniedPause is how long sizes are not sampled after a denial, since brokers log each one.
const deniedPause = time.Hour

func (c *Console) sampleRates(ctx context.Context) {
	var denied time.Time
	for {
		// An error makes the rates unknown, and the pages report their own.
		now := time.Now()
		ends, total, _ := c.cfg.Cluster.FirstPartitionEnds(ctx, maxSampledPartitions)
		var sizes map[protocol.TopicPartition]int64
		if now.Sub(denied) > deniedPause {
			if usage, err := c.cfg.Cluster.DiskUsage(ctx); err == nil {
				sizes = usage.PartitionBytes()
			} else if protocol.CodeOf(err) == protocol.ErrClusterAuthorizationFailed {
				denied = now
			}
		}
		c.rates.Store(c.rates.Load().next(now, ends, sizes))
		if !wait.Sleep(ctx, samplePause(c.cfg.SampleInterval, total)) {
			return
		}
	}
}

// samplePause stretches the interval in a large cluster, because each sample lists all partitions.
func samplePause(interval time.Duration, partitions int) time.Duration {
	return interval * time.Duration(max(1, partitions/maxSampledPartitions))
}

func (r *rates) next(now time.Time, ends []admin.PartitionEnd, sizes map[protocol.TopicPartition]int64) *rates {
	next := &rates{now, map[protocol.TopicPartition]partitionSample{}}
	seconds := now.Sub(r.time).Seconds()
	for _, p := range ends {
		s := partitionSample{p.TopicID, p.HighWatermark, sizeIn(sizes, p.TopicPartition), unknownRate()}
		if last, ok := r.partitions[p.TopicPartition]; ok && last.topicID == s.topicID {
			if last.highWatermark >= 0 && s.highWatermark >= last.highWatermark {
				s.rate.records = float64(s.highWatermark-last.highWatermark) / seconds
			}
			if last.bytes >= 0 && s.bytes >= 0 {
				s.rate.bytes = float64(s.bytes-last.bytes) / seconds
			}
		}
		next.partitions[p.TopicPartition] = s
	}
	return next
}

func (r *rates) of(topic string, partition int32) rate {
	if s, ok := r.partitions[protocol.TopicPartition{Topic: topic, Partition: partition}]; ok {
		return s.rate
	}
	return unknownRate()
}

func (r *rates) ofTopic(topic string, partitions int) (sum rate) {
	for p := range int32(partitions) {
		sum = sum.plus(r.of(topic, p))
	}
	return sum
}
