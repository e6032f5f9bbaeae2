//go:build integration

package power

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// consumer is a program that reads the topic "orders" in the group "readers".
type consumer struct {
	// stateTopic stores the group's position.
	stateTopic string
	// read prints a number of values, commits them and exits.
	read func(s *site, count string) string
}

var consumers = map[string]consumer{
	// Before version 2.1, librdkafka commits no leader epoch, so it cannot detect a truncation.
	"kcat": {offsetsTopic, func(s *site, count string) string {
		return check.Output(s.T, "", harness.Need(s.T, "kcat", "apt-get install kcat"), "-b", clustertest.Servers(s.World),
			"-G", "readers", "-X", "auto.offset.reset=earliest", "-X", "session.timeout.ms=6000", "-q", "-c", count, "orders")
	}},
	"klamm": {offsetsTopic, func(s *site, count string) string {
		return s.klamm("topic consume orders -g readers -n " + count)
	}},
	"share group": {shareStateTopic, func(s *site, count string) string {
		grouptest.Configure(s.World, "readers", "share.auto.offset.reset", "earliest")
		return s.klamm("topic consume orders --share-group readers -n " + count)
	}},
	"Java": {offsetsTopic, func(s *site, count string) string {
		return check.Output(s.T, "", harness.KafkaTools(s.T), "console-consumer", "--bootstrap-server", clustertest.Servers(s.World),
			"--group", "readers", "--topic", "orders", "--from-beginning", "--max-messages", count)
	}},
}

// mustRead stops the test unless the group continues with the numbers from first to last.
func (c consumer) mustRead(s *site, first, last int) {
	s.T.Helper()
	want := numbers(first, last)
	if got := strings.Fields(c.read(s, strconv.Itoa(len(want)))); !slices.Equal(got, want) {
		s.T.Fatalf("the group reads %v, want %d to %d", got, first, last)
	}
}

// startWithGroupAhead returns a site after an outage that has left the group at offset 200, and the
// topic at 100.
func startWithGroupAhead(t *testing.T, fs loopdisk.FileSystem, nodes int, c consumer) *site {
	t.Helper()
	s := startSite(t, fs, nodes)
	clustertest.CreateOnAll(s.World, "orders", 1)
	s.writeAroundRest("orders")
	c.mustRead(s, 1, 200)
	s.writeBack(offsetsTopic, c.stateTopic)
	s.outage()
	s.mustEndAt("orders", 100)
	return s
}

// The producer passes the group's old offset before the consumer starts, so that offset looks valid.
func TestGroupSkipsNoLaterRecord(t *testing.T) {
	eachCase(t, consumers, func(t *testing.T, fs loopdisk.FileSystem, c consumer) {
		for name, nodes := range clusterSizes {
			t.Run(name, func(t *testing.T) {
				s := startWithGroupAhead(t, fs, nodes, c)
				s.write("orders", 1001, 1200)
				c.mustRead(s, 1001, 1100)
			})
		}
	})
}

// The second outage takes an unsynced correction of the offset, and its own election finds the offset
// within the log. The operator has acknowledged the first loss by then.
func TestGroupSkipsNoLaterRecordAfterASecondOutage(t *testing.T) {
	cases := map[string]consumer{"kcat": consumers["kcat"], "share group": consumers["share group"]}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, c consumer) {
		s := startWithGroupAhead(t, fs, 1, c)
		s.write("orders", 1001, 1200)
		s.acknowledgeLosses()
		s.writeBack("orders")
		s.outage()
		c.mustRead(s, 1001, 1100)
	})
}

func TestGroupKeepsItsPositionInFlushMode(t *testing.T) {
	cases := map[string]consumer{"kcat": consumers["kcat"], "share group": consumers["share group"]}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, c consumer) {
		s := startSite(t, fs, 1)
		clustertest.CreateOnAll(s.World, "orders", 1, flushMode)
		s.write("orders", 1, 100)
		c.mustRead(s, 1, 100)
		s.rest()
		s.write("orders", 101, 200)
		c.mustRead(s, 101, 200)
		s.outage()

		s.write("orders", 201, 300)
		c.mustRead(s, 201, 300)
		s.awaitHealthy()
	})
}

// An exactly-once application would repeat its inputs if the offset fell behind the output.
func TestTransactionalOffsetMatchesTheOutputInFlushMode(t *testing.T) {
	eachCase(t, clusterSizes, func(t *testing.T, fs loopdisk.FileSystem, nodes int) {
		s := startSite(t, fs, nodes)
		clustertest.CreateOnAll(s.World, "in", 1, flushMode)
		clustertest.CreateOnAll(s.World, "out", 1, flushMode)
		s.write("in", 1, 100)
		producer := txntest.Start(s.World, transactionalID, txntest.V2)
		for n := 1; n <= 60; n++ {
			producer.Send("out", 0, strconv.Itoa(n))
			producer.SendOffset("readers", "in", int64(n))
			producer.Commit()
			if n == 3 {
				producer.AwaitState("CompleteCommit")
				s.rest()
			}
		}
		s.outage()

		check.Equal(t, "the group's offset", s.CommittedFor("readers", "in"), 60)
		txntest.MustHaveCommitted(s.World, "out", numbers(1, 60)...)
		s.awaitHealthy()
	})
}
