package controller

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// reporters is a world of brokers that send reports. Broker 1 is on the controller's node.
// min.insync.replicas is 2, and unclean elections are enabled.
type reporters struct {
	*world
	epochs map[int32]protocol.BrokerEpoch
}

func withReporters(t *testing.T, early bool, ids []int32, test func(w *reporters)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.EarlyFencing, cfg.Env.MaxPartitions = early, 2
		cfg.Env.Static = config.FromMap(map[string]string{"min.insync.replicas": "2", "unclean.leader.election.enable": "true"})
		w := &reporters{newWorld(t, cfg), map[int32]protocol.BrokerEpoch{}}
		defer w.stop()
		for _, id := range ids {
			w.epochs[id] = w.join(id, byte(id))
		}
		test(w)
	})
}

// place creates the topics t0, t1 and so on, with one partition each.
func (w *reporters) place(assignments ...[]int32) {
	for i, replicas := range assignments {
		req := creation(-1, fmt.Sprint("t", i))
		req.Topics[0].ReplicationFactor = -1
		req.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
		if change, err := w.c.CreateTopics(req, "", soon()).Wait(w.t.Context()); err != nil || change.Response.Topics[0].ErrorCode != 0 {
			w.t.Fatalf("create a topic on %v: %+v, %v", replicas, change.Response, err)
		}
	}
}

// report sends each broker's report four times a second, for the given time.
func (w *reporters) report(d time.Duration, reports map[int32]liveness.Report) {
	for range d / (250 * time.Millisecond) {
		time.Sleep(250 * time.Millisecond)
		for id, report := range reports {
			req := beat(id, w.epochs[id], w.machine.Image().Offset())
			report.Tag(&req.UnknownTags)
			if _, err := w.c.Heartbeat(req, soon()).Wait(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	synctest.Wait()
}

func (w *reporters) accusing(id int32) liveness.Report {
	return liveness.Report{Silent: []liveness.Peer{{ID: protocol.NodeID(id), Epoch: w.epochs[id]}}}
}

func (w *reporters) isFenced(id protocol.NodeID) bool {
	b, _ := w.machine.Image().Broker(id)
	return b.Fenced
}

func (w *reporters) expect(want ...string) {
	w.t.Helper()
	var got []string
	for i := range want {
		p, _ := w.machine.Image().Partition(protocol.TopicPartition{Topic: fmt.Sprint("t", i)})
		got = append(got, fmt.Sprint(p.Leader, p.ISR))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("leaders and ISRs are %q, want %q", got, want)
	}
}

func TestEarlyFencingNeedsAgreeingEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		brokers, accusers, content []int32
		disabled, staleEpoch, want bool
	}{
		"two brokers agree":                    {brokers: []int32{1, 2, 3}, accusers: []int32{1, 2}, want: true},
		"the only other broker agrees":         {brokers: []int32{2, 3}, accusers: []int32{2}, want: true},
		"it shares the controller's node":      {brokers: []int32{1, 3}, accusers: []int32{1}},
		"another broker still reaches it":      {brokers: []int32{1, 2, 3}, accusers: []int32{2}, content: []int32{1}},
		"only its heartbeats are lost":         {brokers: []int32{1, 2, 3}, content: []int32{1, 2}},
		"its heartbeats arrive":                {brokers: []int32{1, 2, 3}, accusers: []int32{1, 2}, content: []int32{3}},
		"they mean an earlier incarnation":     {brokers: []int32{1, 2, 3}, accusers: []int32{1, 2}, staleEpoch: true},
		"the operator has set a session limit": {brokers: []int32{1, 2, 3}, accusers: []int32{1, 2}, disabled: true},
	} {
		t.Run(name, func(t *testing.T) {
			withReporters(t, !tt.disabled, tt.brokers, func(w *reporters) {
				if tt.staleEpoch {
					w.epochs[3]--
				}
				reports := map[int32]liveness.Report{}
				for _, id := range tt.accusers {
					reports[id] = w.accusing(3)
				}
				for _, id := range tt.content {
					reports[id] = liveness.Report{}
				}
				w.report(8*time.Second, reports)
				if got := w.isFenced(3); got != tt.want || (w.c.FencedBySilence() == 1) != tt.want {
					w.t.Errorf("fenced: %v, counted %d times", got, w.c.FencedBySilence())
				}
			})
		})
	}
}

func TestPausedControllerWaitsForHeartbeatsAgain(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.report(2*time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {}})
		time.Sleep(3 * time.Second)
		reports := map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)}
		if w.report(time.Second, reports); w.isFenced(3) {
			w.t.Error("the controller counted its own pause as the broker's silence")
		}
		if w.report(250*time.Millisecond, reports); !w.isFenced(3) {
			w.t.Error("the broker is not fenced after a second of silence")
		}
	})
}

func TestEarlyFencingLeavesNoPartitionShort(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2}, []int32{1, 3, 2}, []int32{3, 2, 1}, []int32{3, 1}, []int32{2, 3}, []int32{3})
		reports := map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)}
		w.report(1250*time.Millisecond, reports)
		w.expect("1 [1 2]", "1 [1 2]", "2 [2 1]", "3 [3 1]", "2 [2 3]", "3 [3]")
		if w.report(7*time.Second, reports); w.isFenced(3) {
			w.t.Error("a broker that partitions need was fenced before its session expired")
		}
		w.report(time.Second, reports)
		w.expect("1 [1 2]", "1 [1 2]", "2 [2 1]", "1 [1]", "2 [2]", "-1 []")
	})
}

func TestBrokerWithAHangingDiskIsEvictedButNotFenced(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.report(250*time.Millisecond, map[int32]liveness.Report{3: {DiskHang: 5 * time.Second}})
		if w.expect("1 [1 2]"); w.isFenced(3) {
			w.t.Error("fenced, although its next heartbeat would undo that")
		}
	})
}
