package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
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

// sampleValue is the rate of records in a chart.
func (r rate) sampleValue() float64 {
	return choose(math.IsNaN(r.records), unknown, r.records)
}

// partitionSample is a partition at one time, and its rate since the sample before.
type partitionSample struct {
	highWatermark, bytes int64 // -1 if unknown
	rate                 rate
}

func (s partitionSample) rateSince(last partitionSample, seconds float64) rate {
	r := unknownRate()
	if last.highWatermark >= 0 && s.highWatermark >= last.highWatermark {
		r.records = float64(s.highWatermark-last.highWatermark) / seconds
	}
	if last.bytes >= 0 && s.bytes >= 0 {
		r.bytes = float64(s.bytes-last.bytes) / seconds
	}
	return r
}

type topicSample struct {
	name       string
	id         protocol.UUID
	partitions []partitionSample // by their numbers
}

// topicTraffic sums those of a topic's partitions whose rate of records is known.
type topicTraffic struct {
	name string
	rate
}

// rates is one round of samples. It is not modified after it is published. Each viewer has its own, so it
// consists of slices, which need a quarter of the memory of a map.
type rates struct {
	time   time.Time
	topics []topicSample // by name
	// total and busiest leave out the internal topics. busiest has at most overviewRows.
	total   rate
	busiest []topicTraffic
	disks   []admin.LogDir // without their replicas
	// unsampled counts the partitions beyond maxSampledPartitions.
	unsampled int
}

// deniedPause is how long something is not sampled after a denial, since brokers log each one.
const deniedPause = time.Hour

func (v *viewer) sampleRates(ctx context.Context) {
	var denied time.Time
	v.keepSampling(ctx, func() time.Duration {
		// An error makes the rates unknown, and the pages report their own.
		now := time.Now()
		ends, total, _ := v.cluster.FirstPartitionEnds(ctx, maxSampledPartitions)
		var sizes map[protocol.TopicPartition]int64
		var disks []admin.LogDir
		if v.maySampleSizes(denied) {
			if usage, err := v.cluster.DiskUsage(ctx); err == nil {
				sizes, disks = usage.PartitionBytes(), usage.Dirs
				v.sampleMirrors(ctx)
			} else if protocol.CodeOf(err) == protocol.ErrClusterAuthorizationFailed {
				denied = time.Now()
			}
		}
		for i := range disks {
			disks[i].Replicas = nil
		}
		next := v.rates.Load().next(now, ends, sizes)
		next.disks, next.unsampled = disks, max(total-maxSampledPartitions, 0)
		next.addTo(v.trends)
		v.rates.Store(next)
		return samplePause(v.cfg.SampleInterval, total)
	})
}

// maySampleSizes reports whether the pause after a denial has ended. A later probe that is allowed ends it early.
func (v *viewer) maySampleSizes(denied time.Time) bool {
	return time.Since(denied) > deniedPause || v.rights[describeCluster].allowedSince(denied)
}

// samplePause stretches the interval in a large cluster, because each sample lists all partitions.
func samplePause(interval time.Duration, partitions int) time.Duration {
	return interval * time.Duration(max(1, partitions/maxSampledPartitions))
}

// next takes the ends sorted by topic and partition.
func (r *rates) next(now time.Time, ends []admin.PartitionEnd, sizes map[protocol.TopicPartition]int64) *rates {
	next, seconds := &rates{time: now}, now.Sub(r.time).Seconds()
	for len(ends) > 0 {
		count := slices.IndexFunc(ends, func(p admin.PartitionEnd) bool { return p.Topic != ends[0].Topic })
		if count < 0 {
			count = len(ends)
		}
		t, last := topicSample{ends[0].Topic, ends[0].TopicID, make([]partitionSample, count)}, r.topic(ends[0].Topic)
		for i, p := range ends[:count] {
			s := partitionSample{p.HighWatermark, sizeIn(sizes, p.TopicPartition), unknownRate()}
			if last.id == t.id && i < len(last.partitions) {
				s.rate = s.rateSince(last.partitions[i], seconds)
			}
			t.partitions[i] = s
		}
		next.topics, ends = append(next.topics, t), ends[count:]
	}
	next.sumTraffic()
	return next
}

func (r *rates) sumTraffic() {
	var known []topicTraffic
	for _, t := range r.topics {
		sum, isKnown := rate{}, false
		for _, p := range t.partitions {
			if !math.IsNaN(p.rate.records) {
				sum, isKnown = sum.plus(p.rate), true
			}
		}
		if isKnown && !isInternal(t.name) {
			known, r.total = append(known, topicTraffic{t.name, sum}), r.total.plus(sum)
		}
	}
	slices.SortStableFunc(known, func(a, b topicTraffic) int { return cmp.Compare(b.records, a.records) })
	r.busiest = slices.Clone(known[:min(len(known), overviewRows)])
}

func (r *rates) addTo(all *trends) {
	all.record(clusterRate, r.time, func(string) (float64, bool) { return r.traffic().sampleValue(), false })
	all.record(topicRate, r.time, func(name string) (float64, bool) {
		return r.ofTopic(name, max(1, len(r.topic(name).partitions))).sampleValue(), false
	})
}

// traffic is the total, and unknown without any topic.
func (r *rates) traffic() rate { return choose(len(r.busiest) > 0, r.total, unknownRate()) }

// topic returns the zero value for one that was not sampled.
func (r *rates) topic(name string) topicSample {
	i, found := slices.BinarySearchFunc(r.topics, name, func(t topicSample, name string) int { return strings.Compare(t.name, name) })
	if !found {
		return topicSample{}
	}
	return r.topics[i]
}

func (r *rates) of(topic string, partition int32) rate {
	if sampled := r.topic(topic).partitions; int(partition) < len(sampled) {
		return sampled[partition].rate
	}
	return unknownRate()
}

func (r *rates) ofTopic(topic string, partitions int) (sum rate) {
	sampled := r.topic(topic).partitions
	if len(sampled) < partitions {
		return unknownRate()
	}
	for _, p := range sampled[:partitions] {
		sum = sum.plus(p.rate)
	}
	return sum
}
