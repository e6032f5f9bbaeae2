package console

import (
	"context"
	"fmt"
	"math"
	"slices"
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
	// topics sums the partitions whose rate of records is known, except in internal topics.
	topics  map[string]rate
	history []sample       // of the records per second in topics, oldest first
	disks   []admin.LogDir // without their replicas
}

// deniedPause is how long sizes are not sampled after a denial, since brokers log each one.
const deniedPause = time.Hour

func (v *viewer) sampleRates(ctx context.Context) {
	var denied time.Time
	for {
		// An error makes the rates unknown, and the pages report their own.
		now := time.Now()
		ends, total, _ := v.cluster.FirstPartitionEnds(ctx, maxSampledPartitions)
		var sizes map[protocol.TopicPartition]int64
		var disks []admin.LogDir
		if now.Sub(denied) > deniedPause {
			if usage, err := v.cluster.DiskUsage(ctx); err == nil {
				sizes, disks = usage.PartitionBytes(), usage.Dirs
				v.sampleMirrors(ctx)
			} else if protocol.CodeOf(err) == protocol.ErrClusterAuthorizationFailed {
				denied = now
			}
		}
		for i := range disks {
			disks[i].Replicas = nil
		}
		next := v.rates.Load().next(now, ends, sizes)
		next.disks = disks
		v.rates.Store(next)
		if !wait.Sleep(ctx, samplePause(v.cfg.SampleInterval, total)) {
			return
		}
	}
}

// samplePause stretches the interval in a large cluster, because each sample lists all partitions.
func samplePause(interval time.Duration, partitions int) time.Duration {
	return interval * time.Duration(max(1, partitions/maxSampledPartitions))
}

func (r *rates) next(now time.Time, ends []admin.PartitionEnd, sizes map[protocol.TopicPartition]int64) *rates {
	next := &rates{time: now, partitions: map[protocol.TopicPartition]partitionSample{}, topics: map[string]rate{}}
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
		if !isInternal(p.Topic) && !math.IsNaN(s.rate.records) {
			next.topics[p.Topic] = next.topics[p.Topic].plus(s.rate)
		}
	}
	total := next.traffic().records
	latest := sample{now.UnixMilli(), choose(math.IsNaN(total), -1, int64(math.Ceil(total)))}
	if len(r.history) > 0 || latest.value >= 0 {
		next.history = slices.Concat(r.history[max(0, len(r.history)+1-maxSamples):], []sample{latest})
	}
	return next
}

// traffic is the sum of topics, and unknown without any.
func (r *rates) traffic() (sum rate) {
	for _, topic := range r.topics {
		sum = sum.plus(topic)
	}
	return choose(len(r.topics) > 0, sum, unknownRate())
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
