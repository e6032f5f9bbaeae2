//go:build integration

package limits

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

var most = flag.Int("most", 10_000, "the most partitions in TestPartitionSlopes")

const (
	slopeTopicSize = 1000
	costedRequests = 20_000
)

// costs measures one node.
type costs struct {
	smallNode
	record batch.Batch
}

func newCosts(n *harness.Node) *costs {
	c := &costs{smallNode: smallNode{node: n, World: n.World()}}
	c.Patience, c.Pause = 10*time.Minute, 50*time.Millisecond
	c.record = batchOf(batch.Options{}, 100)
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

// stop is Node.Stop with more patience.
func (c *costs) stop() {
	c.node.Signal(syscall.SIGTERM)
	c.Await("the node to exit", c.node.Exited)
	c.node.Stop()
}

// awaitLeaders waits until all partitions have a leader. Beyond 10,000, the port opens before.
func (c *costs) awaitLeaders(topics int) {
	for i := range topics {
		req := harness.MetadataRequest(slopeTopic(i))
		req.Version = 8
		c.Await("leaders", func() bool {
			partitions := mustServe[*kmsg.MetadataResponse](&c.smallNode, req).Topics[0].Partitions
			return !slices.ContainsFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
		})
	}
}

// idle returns the RSS in MiB, and the percentage of a core that the idle node uses.
func (c *costs) idle(idleTime time.Duration) (float64, float64) {
	time.Sleep(idleTime / 3)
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
		check.NoError(c.T, err)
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

// reapedCPU returns the CPU time of all child processes that have exited.
func (c *costs) reapedCPU() time.Duration {
	var usage syscall.Rusage
	check.NoError(c.T, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// shutdownCost stops the node, and returns the elapsed time and the CPU time as a table cell.
func (c *costs) shutdownCost() string {
	before := c.reapedCPU() + c.node.Usage().CPU
	return fmt.Sprintf("%v (CPU %v)", c.timed(c.stop), (c.reapedCPU() - before).Round(10*time.Millisecond))
}

// startCost is like shutdownCost for a start, which ends when every partition has a leader.
func (c *costs) startCost(topics int) string {
	return fmt.Sprintf("%v (CPU %v)", c.timed(c.node.Restart, func() { c.awaitLeaders(topics) }), c.node.Usage().CPU)
}

// Each row has ten times the partitions of the one before, all with data.
func TestPartitionSlopes(t *testing.T) {
	harness.Soak(t)
	c := newCosts(harness.Start(t))
	records := map[string]int64{slopeTopic(0): 0}
	for topics, created := 1, 0; topics*slopeTopicSize <= *most; topics *= 10 {
		for ; created < topics; created++ {
			c.CreateOn(slopeTopic(created), slices.Repeat([][]int32{{1}}, slopeTopicSize)...)
		}
		c.writeEverywhere(topics)
		rss, idle := c.idle(30 * time.Second) // longer than the intervals of most periodic tasks
		produce, fetch := c.requestCosts(c.dial())
		stop, start := c.shutdownCost(), c.startCost(topics)
		c.writeEverywhere(topics)
		c.node.Kill()
		t.Logf("| %d | %.0f MiB | %.1f%% | %v | %v | %v | %v | %v |", topics*slopeTopicSize, rss, idle, produce, fetch, stop, start, c.startCost(topics))

		records[slopeTopic(0)] += costedRequests
		for i := range topics {
			records[slopeTopic(i)] += 2 * slopeTopicSize
			if got := c.Count(slopeTopic(i)); got != records[slopeTopic(i)] {
				t.Fatalf("%s has %d records, want %d", slopeTopic(i), got, records[slopeTopic(i)])
			}
		}
	}
}

// Each row has ten times the connections of the one before, all in use. The last one fits
// a limit of 20,000 descriptors.
func TestConnectionSlopes(t *testing.T) {
	harness.Soak(t)
	// A node that is only a broker gives half of its descriptors to clients.
	c := newCosts(harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm}).Nodes[0])
	c.CreateOn(slopeTopic(0), []int32{1})
	var conns []net.Conn
	for row, count := range []int{100, 1000, 9990} {
		for len(conns) < count {
			conn := c.dial()
			_ = conn.SetDeadline(time.Now().Add(c.Patience))
			conns = append(conns, conn)
		}
		produceInTurn, fetchInTurn := c.requestCosts(conns...)
		rss, idle := c.idle(6 * time.Second)
		produce, fetch := c.requestCosts(conns[0])
		t.Logf("| %d | %.0f MiB | %.1f%% | %v | %v | %v | %v |", count, rss, idle, produce, fetch, produceInTurn, fetchInTurn)
		if got, want := c.Count(slopeTopic(0)), int64(row+1)*2*costedRequests; got != want {
			t.Fatalf("%d records, want %d", got, want)
		}
	}
}
