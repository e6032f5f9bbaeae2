//go:build integration

package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

// The nodes are restarted in turn, each once klamm cluster can-stop allows it, under clients of three
// libraries. No client reports an error. Every acknowledged record exists, exactly once if its
// producer is idempotent, and every consumer reads all of them.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	w := startWithMinISR(t)
	w.Create("t", 12)
	w.AwaitISR("t", 1, 2, 3)
	all := startClients(w, "t", nil)
	load := startClientLoad(w, all)
	load.moved("with all")
	for _, id := range []int32{1, 2, 3} {
		w.AwaitCanStop(id)
		began := time.Now()
		w.Node(id).Stop()
		stopped := time.Since(began)
		load.mark()
		load.moved("without it")
		began = time.Now()
		w.Node(id).Restart()
		t.Logf("node %d stopped within %v, served again within %v", id, stopped.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
		load.mark()
	}
	w.AwaitISR("t", 1, 2, 3)
	load.moved("with all")
	load.end()
	checkComplete(w, "t", all)
}

// checkComplete compares the topic with the acknowledgements.
func checkComplete(w *harness.World, topic string, all []*client) {
	w.T.Helper()
	acked := make(map[string]bool)
	for _, c := range all {
		c.mu.Lock()
		for _, v := range c.acked {
			acked[v] = true
		}
		w.T.Logf("%s: %d records acknowledged, at most %v between two", c.name, len(c.acked), c.gap.Round(time.Millisecond))
		c.mu.Unlock()
	}
	times := make(map[string]int)
	for _, v := range w.Consume(topic, int(w.Count(topic))) {
		times[v]++
	}
	for v := range acked {
		switch {
		case times[v] == 0:
			w.T.Errorf("%s is lost", v)
		case times[v] > 1 && !strings.HasPrefix(v, "librdkafka"): // not idempotent by default
			w.T.Errorf("%s is there %d times", v, times[v])
		}
	}
	w.SameLogs(topic)
}

// clientLoad makes clients produce.
type clientLoad struct {
	w       *harness.World
	clients []*client
	stop    chan struct{}
	done    chan struct{}
	written map[string]int
	acked   []int // by each of the clients, at the last mark
	read    []int
}

// pace is the time between two records of a client.
const pace = 5 * time.Millisecond

func startClientLoad(w *harness.World, clients []*client) *clientLoad {
	l := &clientLoad{
		w: w, clients: clients, stop: make(chan struct{}), done: make(chan struct{}),
		acked: make([]int, len(clients)), read: make([]int, len(clients)), written: make(map[string]int),
	}
	go func() {
		defer close(l.done)
		tick := time.NewTicker(pace)
		defer tick.Stop()
		for i := 0; ; i++ {
			for _, c := range clients {
				c.produce(fmt.Sprintf("%s-%06d", c.name, i))
				l.written[c.name]++
			}
			select {
			case <-tick.C:
			case <-l.stop:
				return
			}
		}
	}()
	w.T.Cleanup(l.halt)
	return l
}

func (l *clientLoad) halt() {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	<-l.done
}

// mark records every client's progress.
func (l *clientLoad) mark() {
	for i, c := range l.clients {
		l.acked[i], l.read[i] = c.counts()
	}
}

// moved waits until each client has produced and consumed more records since the last mark. The
// named clients need only produce.
func (l *clientLoad) moved(when string, waiting ...string) {
	l.w.T.Helper()
	const some = 30
	for i, c := range l.clients {
		l.w.Await(c.name+" to write and read "+when, func() bool {
			acked, read := c.counts()
			return acked >= l.acked[i]+some && (read >= l.read[i]+some || slices.Contains(waiting, c.name))
		})
	}
}

// end waits until all that was written is acknowledged and has been read by all, and
// ends the clients.
func (l *clientLoad) end() {
	l.w.T.Helper()
	l.halt()
	all := 0
	for _, n := range l.written {
		all += n
	}
	for _, c := range l.clients {
		l.w.Await(c.name+" to be acknowledged what it wrote, and to read what all wrote", func() bool {
			acked, read := c.counts()
			return acked == l.written[c.name] && read == all
		})
		c.end()
	}
}
