package tier_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

var (
	twoProcessors = resources.Limits{Processors: 2, MemoryBytes: 32 << 30, Descriptors: 65536}
	largeMachine  = resources.Limits{Processors: 32, MemoryBytes: 32 << 30, Descriptors: 65536}
	littleMemory  = resources.Limits{Processors: 32, MemoryBytes: 512 << 20, Descriptors: 65536}
)

// holdUploads makes the uploads whose keys contain a text wait until release is closed, and counts those that wait.
func holdUploads(c *buckettest.Cluster, text string, release <-chan struct{}) *atomic.Int64 {
	held := new(atomic.Int64)
	c.Bucket.SetHook(func(ctx context.Context, r memstore.Request) error {
		if r.Op == memstore.Put && strings.Contains(r.Key, text) {
			held.Add(1)
			defer held.Add(-1)
			wait.Receive(ctx, release)
		}
		return ctx.Err()
	})
	return held
}

func writeTopics(c *buckettest.Cluster, b *buckettest.Broker, count int, configs, batches string) (topics []*buckettest.Topic) {
	for i := range count {
		topics = append(topics, c.CreateTopic(fmt.Sprint("t", i), configs, b))
		topics[i].Write(batches)
	}
	return topics
}

func TestUploadsFollowTheMachineUnlessTheyAreConfigured(t *testing.T) {
	for _, tt := range []struct {
		name             string
		machine          resources.Limits
		configured, want int
	}{
		{"two processors", twoProcessors, 0, 4},
		{"large machine", largeMachine, 0, 24},
		{"little memory", littleMemory, 0, 4},
		{"raised", twoProcessors, 50, 50},
		{"lowered", largeMachine, 2, 2},
		{"raised beyond the memory", littleMemory, 1000, 32},
	} {
		run := func(name, keyText string, write func(*buckettest.Cluster, *buckettest.Broker)) {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
					c.Machine, c.ObjectBytes = tt.machine, 128
					b, held := c.Start(1), holdUploads(c, keyText, nil)
					b.Tier.SetLimits(config.RemoteLimits{Uploads: tt.configured})
					write(c, b)
					if c.Pass(20 * buckettest.Interval); held.Load() != int64(tt.want) {
						t.Errorf("the bucket sees %d concurrent uploads, want %d", held.Load(), tt.want)
					}
				})
			})
		}
		run("tiering", ".log", func(c *buckettest.Cluster, b *buckettest.Broker) { writeTopics(c, b, 70, tiered, "a b") })
		run("backup", "/data/", func(c *buckettest.Cluster, b *buckettest.Broker) {
			writeTopics(c, b, 1, buckettest.SmallSegments, strings.Repeat("a ", 70))
			c.Configure(buckettest.BackupOn)
		})
	}
}

func TestConfiguredUploadsCountSegmentsAndChangeAtRunTime(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.Machine = twoProcessors
		release := make(chan struct{})
		b, held := c.Start(1), holdUploads(c, ".log", release)
		b.Tier.SetLimits(config.RemoteLimits{Uploads: 3})
		topics := writeTopics(c, b, 12, tiered, "a b c d e")
		for _, uploads := range []int{3, 6, 30} {
			b.Tier.SetLimits(config.RemoteLimits{Uploads: uploads})
			// A partition that has begun with fewer segments adds none before its commit.
			if c.Pass(rounds); held.Load() > int64(uploads) || held.Load() < int64(min(uploads, 12)) {
				t.Errorf("the bucket sees %d concurrent uploads with a limit of %d", held.Load(), uploads)
			}
		}
		b.Tier.SetLimits(config.RemoteLimits{Uploads: 1})
		close(release)
		for _, topic := range topics {
			topic.AwaitOffloaded(4, b)
		}
	})
}

func TestRetentionDoesNotWaitForRoomToUpload(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		b.Tier.SetLimits(config.RemoteLimits{Uploads: 2})
		waiting := c.CreateTopic("waiting", tiered, b)
		waiting.Write("a b c")
		waiting.AwaitOffloaded(2, b)

		held := holdUploads(c, ".log", nil)
		c.CreateTopic("stalled", tiered, b).Write("a b c")
		c.Await("a full window", func() bool { return held.Load() == 2 })
		waiting.Write("d")
		c.Pass(rounds)
		waiting.Configure("retention.bytes=1")
		c.Await("retention", func() bool { return waiting.LogOn(b).LogStartOffset() > 0 })
	})
}

func TestRetentionDoesNotWaitForTheRateLimit(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topics := writeTopics(c, b, 4, tiered, "a b c")
		for _, topic := range topics {
			topic.AwaitOffloaded(2, b)
		}
		b.Tier.SetLimits(config.RemoteLimits{CopyBytesPerSecond: 1})
		c.Must(b.Tier.AdmitUpload(t.Context(), 1<<20))
		for _, topic := range topics {
			topic.Write("d")
		}
		c.Pass(rounds)
		for _, topic := range topics {
			topic.Configure("retention.bytes=1")
			c.Await("retention", func() bool { return topic.LogOn(b).LogStartOffset() > 0 })
		}
	})
}

func TestRateLimitDoesNotMakePartitionsTakeOverOneAtATime(t *testing.T) {
	for _, rate := range []int64{math.MaxInt64, 1 << 30} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			c.Machine = largeMachine
			b := c.Start(1)
			b.Tier.SetLimits(config.RemoteLimits{CopyBytesPerSecond: rate})
			c.CreateTopic("first", tiered, b)
			c.Pass(rounds)
			held := holdUploads(c, "", nil)
			writeTopics(c, b, 20, tiered, "a b")
			if c.Pass(2 * buckettest.Interval); held.Load() != 20 {
				t.Errorf("at a rate of %d, %d of 20 partitions have begun to write to the bucket", rate, held.Load())
			}
		})
	}
}

func TestRateLimitAppliesToSegmentsThatAreUploadedAgain(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.SmallSegments+" remote.storage.enable=true", b)
		topic.Write("a b c")
		c.Await("the uploads", func() bool { return len(c.Keys("", ".log")) == 2 })
		c.Pass(rounds)
		b.Tier.SetLimits(config.RemoteLimits{CopyBytesPerSecond: 1})
		c.Must(b.Tier.AdmitUpload(t.Context(), 1<<20))
		c.Lose(c.Keys("", ".log")...)
		topic.Configure("local.retention.bytes=1")
		if c.Pass(rounds); len(c.Keys("", ".log")) > 0 {
			t.Errorf("the bucket has %v despite the limit", c.Keys("", ".log"))
		}
		b.Tier.SetLimits(config.RemoteLimits{})
		topic.AwaitOffloaded(2, b)
		topic.Expect("0:a 1:b 2:c")
	})
}
