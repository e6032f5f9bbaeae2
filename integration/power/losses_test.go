//go:build integration

package power

import (
	"fmt"
	"slices"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// mustReportLoss checks that health has one entry for the outage, that no partition has two rows, and
// that acknowledging them makes the cluster healthy. A topic's first partition must have a row with the
// given offsets, which are equal if the end of the loss is unknown.
func (s *site) mustReportLoss(topic string, from, to int64) {
	s.T.Helper()
	s.eventually(func() error {
		losses := s.losses()
		rows := slices.DeleteFunc(slices.Clone(losses), func(l admin.Loss) bool { return l.Topic != topic || l.Partition != 0 })
		if len(rows) != 1 || rows[0].From != from || rows[0].To != to {
			return fmt.Errorf("the losses are %q, want one of %s-0 from %d to %d", losses, topic, from, to)
		}
		if health := s.health(); health.Healthy || len(messages(health, recordsLost)) != 1 {
			return fmt.Errorf("health has the problems %q, want one of the kind %s", health.Problems, recordsLost)
		}
		return nil
	})
	s.mustListEachPartitionOnce()
	s.acknowledgeLosses()
	s.awaitHealthy()
	check.Equal(s.T, "losses after the acknowledgement", len(s.losses()), 0)
}

func (s *site) mustListEachPartitionOnce() {
	s.T.Helper()
	listed := make(map[protocol.TopicPartition]bool)
	for _, loss := range s.losses() {
		tp := protocol.TopicPartition{Topic: loss.Topic, Partition: loss.Partition}
		if listed[tp] {
			s.T.Errorf("%s has another row: %s", tp, loss)
		}
		listed[tp] = true
	}
}

// withoutCheckpoints leaves no evidence on the disks of how far a log had come.
const withoutCheckpoints = "replica.high.watermark.checkpoint.interval.ms=3600000"

func TestLossIsReportedWithoutACheckpoint(t *testing.T) {
	eachCase(t, clusterSizes, func(t *testing.T, fs loopdisk.FileSystem, nodes int) {
		s := startSite(t, fs, nodes, withoutCheckpoints)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		s.outage()
		s.mustEndAt("orders", 100)
		s.mustReportLoss("orders", 100, 100)
	})
}

// The kernel has not even written the topic's partition.metadata.
func TestLossOfANewTopicIsReported(t *testing.T) {
	eachCase(t, clusterSizes, func(t *testing.T, fs loopdisk.FileSystem, nodes int) {
		s := startSite(t, fs, nodes)
		s.rest()
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.write("orders", 1, 100)
		s.awaitCheckpoint("orders", 100)
		s.outage()
		s.mustEndAt("orders", 0)
		s.mustReportLoss("orders", 0, 100)
	})
}

func TestOneEntryCoversAllPartitionsOfAnOutage(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 3, withoutCheckpoints)
		topics := []string{"a", "b", "c", "d"}
		for _, topic := range topics {
			clustertest.CreateOnAll(s.World, topic, 1)
			s.write(topic, 1, 100)
		}
		s.Commit("readers", "a", 10)
		s.rest()
		for _, topic := range topics {
			s.write(topic, 101, 200)
		}
		s.Commit("readers", "a", 20)
		s.outage()

		for _, topic := range append(topics, offsetsTopic) {
			s.Await("a loss of "+topic+" to be listed", func() bool {
				return slices.ContainsFunc(s.losses(), func(l admin.Loss) bool { return l.Topic == topic })
			})
		}
		s.mustReportLoss("a", 100, 100)
	})
}

// Node 2 keeps 150 records and the others 100, but all know of 200.
func TestLossRangesFromTheElectedLogToTheHighestKnownOffset(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 3)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.write("orders", 1, 100)
		s.rest()
		s.write("orders", 101, 150)
		s.machines[1].writeBack("orders")
		s.write("orders", 151, 200)
		s.awaitCheckpoint("orders", 200)
		s.outage()
		s.mustEndAt("orders", 150)
		s.mustReportLoss("orders", 150, 200)
	})
}

func TestRecordsThatOneReplicaHasKeptAreNotReportedAsLost(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 3)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		s.machines[1].writeBack("orders")
		s.awaitCheckpoint("orders", 200)
		s.outage()

		txntest.MustHaveCommitted(s.World, "orders", numbers(1, 200)...)
		// A row from offset 200 on is allowed, because nothing proves that the log had ended there.
		for _, loss := range s.losses() {
			if loss.Topic == "orders" && loss.From < 200 {
				t.Errorf("all 200 records are there, but broker %d reports: %s", loss.Broker, loss)
			}
		}
		s.mustListEachPartitionOnce()
		s.acknowledgeLosses()
		s.awaitHealthy()
	})
}
