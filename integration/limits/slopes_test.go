//go:build integration

package limits

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

var most = flag.Int("most", 10_000, "the most partitions in TestPartitionSlopes")

const (
	slopeTopicSize = 1000
	idleTime       = 10 * time.Second
	costedRequests = 20_000
)

// costs measures one node.
type costs struct {
	smallNode
	record batch.Batch
}

func startCosts(t *testing.T) *costs {
	n := harness.Start(t, "auto.create.topics.enable=false")
	c := &costs{smallNode: smallNode{node: n, World: n.World()}}
	c.Patience = 10 * time.Minute
	c.record = c.batchOf(batch.Options{}, 100)
	return c
}

func slopeTopic(i int) string { return fmt.Sprint("slope-", i) }

// writeEverywhere appends a record to each partition.
func (c *costs) writeEverywhere(topics int) {
	for i := range topics {
		for _, p := range mustServe[*kmsg.ProduceResponse](&c.smallNode, produceOf(slopeTopic(i), slopeTopicSize, c.record)).Topics[0].Partitions {
			if p.ErrorCode != 0 {
				c.T.Fatalf("produce to %s-%d: %v", slopeTopic(i), p.Partition, protocol.Error(p.ErrorCode))
			}
		}
	}
}

// idle returns the RSS in MiB, and the percentage of a core that the idle node uses.
func (c *costs) idle() (float64, float64) {
	time.Sleep(2 * time.Second)
	before := c.node.Usage()
	time.Sleep(idleTime)
	after := c.node.Usage()
	return float64(after.RSS) / (1 << 20), 100 * (after.CPU - before.CPU).Seconds() / idleTime.Seconds()
}

// perRequest sends a request over the connections in turn, and returns its CPU time.
func (c *costs) perRequest(req kmsg.Request, conns ...net.Conn) time.Duration {
	request, response := frame(req), make([]byte, 4<<10)
	before := c.node.Usage().CPU
	for i := range costedRequests {
		conn := conns[i%len(conns)]
		_, err := conn.Write(request)
		if err == nil {
			_, err = io.ReadFull(conn, response[:4])
		}
		if err == nil {
			_, err = io.ReadFull(conn, response[:binary.BigEndian.Uint32(response)])
		}
		if err != nil {
			c.T.Fatal(err)
		}
	}
	return (c.node.Usage().CPU - before) / costedRequests
}

func (c *costs) requestCosts(conns ...net.Conn) (produce, fetch time.Duration) {
	one := fetchOf(slopeTopic(0), 1)
	one.SessionEpoch, one.Topics[0].Partitions[0].PartitionMaxBytes = -1, 1
	return c.perRequest(produceOf(slopeTopic(0), 1, c.record), conns...), c.perRequest(one, conns...)
}

func (c *costs) timed(do ...func()) time.Duration {
	began := time.Now()
	for _, f := range do {
		f()
	}
	return time.Since(began).Round(time.Millisecond)
}

// Each row has ten times the partitions of the one before, all with data.
func TestPartitionSlopes(t *testing.T) {
	harness.Soak(t)
	c := startCosts(t)
	records := map[string]int64{slopeTopic(0): 0}
	for topics, created := 1, 0; topics*slopeTopicSize <= *most; topics *= 10 {
		for ; created < topics; created++ {
			c.Create(slopeTopic(created), slopeTopicSize)
		}
		c.writeEverywhere(topics)
		rss, idle := c.idle()
		produce, fetch := c.requestCosts(c.dial())
		stop, start := c.timed(c.node.Stop), c.timed(c.node.Restart)
		c.writeEverywhere(topics)
		c.node.Kill()
		t.Logf("| %d | %.0f MiB | %.1f%% | %v | %v | %v | %v | %v |", topics*slopeTopicSize, rss, idle, produce, fetch, stop, start, c.timed(c.node.Restart))

		records[slopeTopic(0)] += costedRequests
		for i := range topics {
			records[slopeTopic(i)] += 2 * slopeTopicSize
			if got := c.Count(slopeTopic(i)); got != records[slopeTopic(i)] {
				t.Fatalf("%s has %d records, want %d", slopeTopic(i), got, records[slopeTopic(i)])
			}
		}
	}
}

// Each row has ten times the connections of the one before, all in use.
func TestConnectionSlopes(t *testing.T) {
	harness.Soak(t)
	c := startCosts(t)
	c.Create(slopeTopic(0), 1)
	var conns []net.Conn
	for row, count := range []int{100, 1000, 10_000} {
		for len(conns) < count {
			conn := c.dial()
			_ = conn.SetDeadline(time.Now().Add(c.Patience))
			conns = append(conns, conn)
		}
		produce, fetch := c.requestCosts(conns...)
		rss, idle := c.idle()
		t.Logf("| %d | %.0f MiB | %.1f%% | %v | %v |", count, rss, idle, produce, fetch)
		if got, want := c.Count(slopeTopic(0)), int64(row+1)*costedRequests; got != want {
			t.Fatalf("%d records, want %d", got, want)
		}
	}
}
