//go:build integration

package replication

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const (
	mib        = 1 << 20
	leaderRate = "leader.replication.throttled.rate"
	leaders    = "leader.replication.throttled.replicas"
	followers  = "follower.replication.throttled.replicas"
)

// delayed is a client hook that receives the throttle times.
type delayed struct{ times chan time.Duration }

func (d delayed) OnBrokerThrottle(_ kgo.BrokerMetadata, by time.Duration, _ bool) {
	select {
	case d.times <- by:
	default:
	}
}

// A move is limited to the leader's or the follower's throttle rate. Consumers (B185 of package
// regressions) and in-sync replicas are not throttled, so acks=all continues. A higher rate applies
// at once, and is not exceeded.
func TestThrottle(t *testing.T) {
	t.Parallel()
	for _, side := range []struct{ name, topic, broker, line string }{
		{"leader", leaders + "=0:1,0:2", "1", "broker 1 has a leader throttle of %d bytes/s"},
		{"follower", followers + "=0:3", "3", "broker 3 has a follower throttle of %d bytes/s"},
	} {
		t.Run(side.name, func(t *testing.T) {
			w := start(t, harness.WithMetrics)
			w.CreateOn("t", []int32{1, 2})
			const size = 16 * mib
			produceLarge(w, "t", size/(64<<10))
			rate := side.name + ".replication.throttled.rate"
			setTopic(w, "t", side.topic)
			setBroker(w, side.broker, rate+"=1")
			w.Move("t", []int32{1, 3})

			slowed := delayed{make(chan time.Duration, 1)}
			consumer := w.NewClient(kgo.ConsumeTopics("t"), kgo.WithHooks(slowed))
			for read := 0; read < size/(64<<10); {
				fetches := consumer.PollFetches(w.Within())
				check.NoError(t, fetches.Err())
				read += fetches.NumRecords()
			}
			select {
			case by := <-slowed.times:
				t.Errorf("a consumer is throttled for %v", by)
			default:
			}
			w.Produce("t", "one", "more")
			out := reassignStatus(w)
			if !isMoving(w) {
				t.Fatalf("16 MiB have moved at a byte a second:\n%s", out)
			}
			check.ContainsWords(w.T, out, "1 reassignment in progress,", "t 0 1,2 1,3 1 3 ", fmt.Sprintf(side.line, 1))
			w.Await("the metric of what is throttled", func() bool {
				id, _ := strconv.Atoi(side.broker)
				all, _ := w.Node(int32(id)).Metrics()
				return all["kafka_server_"+side.name+"replication_byte_rate"] > 0
			})

			const bytesPerSecond = 4 * mib
			began := time.Now()
			left := size - len(w.Logs(2, "t")["t-0"])
			setBroker(w, side.broker, fmt.Sprintf("%s=%d", rate, bytesPerSecond))
			w.Await("the end of the move", func() bool { return !isMoving(w) })
			// One second's quota may be sent at once, and one fetch is in flight.
			slow := left - bytesPerSecond - 2*mib
			if took := time.Since(began); took < time.Duration(slow)*time.Second/bytesPerSecond {
				t.Errorf("%d bytes moved within %v at %d a second", left, took, bytesPerSecond)
			}
			w.AwaitISR("t", 1, 3)
			check.ContainsWords(w.T, reassignStatus(w), "No reassignments in progress.", fmt.Sprintf(side.line, bytesPerSecond))
			setBroker(w, side.broker, rate)
			w.Await("all to know that there is no throttle", func() bool { return reassignStatus(w) == "No reassignments in progress.\n" })
		})
	}
}

// A cluster-wide rate limits each broker, and "*" selects all replicas of a topic. A restarted
// broker applies both too.
func TestThrottleOfAll(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.CreateOn("t", []int32{1})
	produceLarge(w, "t", 8*mib/(64<<10))
	setTopic(w, "t", leaders+"=*")
	setBroker(w, "", leaderRate+"=1")
	w.Node(1).Stop()
	w.Node(1).Restart()
	w.Move("t", []int32{1, 2})
	w.Await("the first bytes", func() bool { return len(w.Logs(1, "t")["t-0"]) > 0 })
	check.ContainsWords(w.T, reassignStatus(w), "1 reassignment in progress", "broker 1 has a leader throttle of 1 bytes/s", "broker 3 has a leader throttle of 1 bytes/s")
	if !isMoving(w) {
		t.Error("8 MiB have moved at a byte a second")
	}
	setBroker(w, "", leaderRate)
	w.AwaitISR("t", 1, 2)
}

// A move whose target is down reports that, and waits.
func TestStatusOfDeadTarget(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.CreateOn("t", []int32{1})
	w.Produce("t", "a", "b")
	w.Node(3).Kill()
	w.Await("the death to be found out", func() bool {
		check.ContainsWords(w.T, reassignStatus(w), "No reassignments in progress.")
		return len(liveBrokers(w)) == 2
	})
	w.Move("t", []int32{3})
	check.ContainsWords(w.T, reassignStatus(w), "1 reassignment in progress", "t 0 1 3 1 3 ? 1", "down")
	w.Node(3).Restart()
	w.AwaitISR("t", 3)
	w.Await("the end of the move", func() bool { return !isMoving(w) })
}
