//go:build integration

package failover

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

// Broker 4 is Kafka's, and ignores the tag of a ping.
func TestDetectionKafkaBrokerKeepsItsSessionTimeout(t *testing.T) {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm, harness.Klamm, harness.Kafka}, minISR)
	w := newVictimCluster(t, c)
	w.leadByVictim("t", 4, 1, 2)
	w.awaitPings(false)
	w.victim.Signal(syscall.SIGSTOP)
	w.awaitReplaced("t", time.Now(), "session expired")
	w.victim.Signal(syscall.SIGCONT)
	w.AwaitISR("t", 1, 2, 4)

	// It accepts the lead from a broker that is fenced early.
	w.leadByVictim("early", 3, 4, 1)
	w.others = []int32{1, 2} // only klamm's brokers ping
	w.awaitPings(true)
	w.victim.Signal(syscall.SIGSTOP)
	w.awaitReplaced("early", time.Now(), "silent: no heartbeat")
	w.victim.Signal(syscall.SIGCONT)
	w.AwaitISR("early", 1, 3, 4)
	w.Produce("early", "after")
	w.MustHave("early", []string{"after", "before"})
}

func TestDetectionKafkaControllerAcceptsHeartbeatsWithReports(t *testing.T) {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	c := harness.StartSplit(t, []harness.Kind{harness.Kafka}, []harness.Kind{harness.Klamm, harness.Klamm, harness.Klamm}, minISR)
	w := newVictimCluster(t, c)
	w.leadByVictim("t", 3, 1, 2)
	w.awaitPings(true)
	w.victim.Signal(syscall.SIGSTOP)
	w.Await("the session to expire", func() bool { return !slices.Contains(w.partition("t").ISR, w.id) })
	if isr := w.partition("t").ISR; len(isr) != 2 {
		t.Errorf("the ISR is %v: the brokers that reported the silent one have lost their sessions", isr)
	}
	w.victim.Signal(syscall.SIGCONT)
	w.mustRecover()
}
