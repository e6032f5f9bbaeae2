package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// reporters is a world of brokers that send reports. Broker 1 is on the controller's node.
// min.insync.replicas is 2 by default, and unclean elections are enabled.
type reporters struct {
	*world
	epochs map[int32]protocol.BrokerEpoch
}

func withReporters(t *testing.T, early bool, ids []int32, test func(w *reporters)) {
	runReporters(t, early, 2, ids, test)
}

func withReportersAtMinISR(t *testing.T, minISR int, ids []int32, test func(w *reporters)) {
	runReporters(t, true, minISR, ids, test)
}

func runReporters(t *testing.T, early bool, minISR int, ids []int32, test func(w *reporters)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.EarlyFencing, cfg.Env.MaxPartitions = early, 2
		cfg.Env.Static = config.FromMap(map[string]string{"min.insync.replicas": fmt.Sprint(minISR), "unclean.leader.election.enable": "true"})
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
		w.createTopic(fmt.Sprint("t", i), replicas...)
	}
}

func (w *reporters) createTopic(name string, replicas ...int32) {
	req := creation(-1, name)
	req.Topics[0].ReplicationFactor = -1
	req.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	if change, err := w.c.CreateTopics(req, "", soon()).Wait(w.t.Context()); err != nil || change.Response.Topics[0].ErrorCode != 0 {
		w.t.Fatalf("create a topic on %v: %+v, %v", replicas, change.Response, err)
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

// steady are the reports of brokers that have no complaint.
func steady(ids ...int32) map[int32]liveness.Report {
	reports := make(map[int32]liveness.Report)
	for _, id := range ids {
		reports[id] = liveness.Report{}
	}
	return reports
}

// rejoin lets the leader of t0 propose to add a broker, and returns the result.
func (w *reporters) rejoin(id int32) protocol.Error {
	w.t.Helper()
	topic, _ := w.machine.Image().Topic("t0")
	p, _ := topic.Partition(0)
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 2, int32(p.Leader), int64(w.epochs[int32(p.Leader)])
	req.Topics = []kmsg.AlterPartitionRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{{
		LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: int32(p.PartitionEpoch), NewISR: append(protocol.Int32s(p.ISR), id),
	}}}}
	resp, err := w.c.AlterPartition(req, soon()).Wait(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
}

// timeUntilRejoin sends steady reports until a broker is admitted to the ISR of t0.
func (w *reporters) timeUntilRejoin(id int32) (waited time.Duration) {
	w.t.Helper()
	for ; w.rejoin(id) == protocol.ErrIneligibleReplica && waited < time.Hour; waited += time.Second {
		w.report(time.Second, steady(1, 2, 3))
	}
	return waited
}

func TestWhoLeavesWhenRunningBrokersCannotReachEachOther(t *testing.T) {
	for name, tt := range map[string]struct {
		accuses     map[int32][]int32
		isUnreached bool
		want        string
	}{
		"nobody reaches broker 3":        {accuses: map[int32][]int32{1: {3}, 2: {3}}, want: "1 [1 2]"},
		"nobody has ever reached it":     {accuses: map[int32][]int32{1: {3}, 2: {3}}, isUnreached: true, want: "1 [1 2]"},
		"it reaches nobody either":       {accuses: map[int32][]int32{1: {3}, 2: {3}, 3: {1, 2}}, want: "1 [1 2]"},
		"the controller's own broker":    {accuses: map[int32][]int32{2: {1}, 3: {1}}, want: "3 [3 2]"},
		"one link is bad":                {accuses: map[int32][]int32{2: {3}, 3: {2}}, want: "3 [3 1 2]"},
		"a bad witness and one bad link": {accuses: map[int32][]int32{1: {2, 3}, 2: {3}}, want: "3 [3 1 2]"},
		"all links are bad":              {accuses: map[int32][]int32{1: {2, 3}, 2: {1, 3}, 3: {1, 2}}, want: "3 [3 1 2]"},
	} {
		t.Run(name, func(t *testing.T) {
			withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
				w.place([]int32{3, 1, 2})
				reports := steady(1, 2, 3)
				w.report(steadyHeartbeats+time.Second, reports)
				for witness, accused := range tt.accuses {
					var r liveness.Report
					for _, id := range accused {
						r.Silent = append(r.Silent, w.accusing(id).Silent...)
					}
					if tt.isUnreached {
						r.Silent, r.Unreached = nil, r.Silent
					}
					reports[witness] = r
				}
				w.report(500*time.Millisecond, reports)
				w.expect(tt.want)
				if w.isFenced(1) || w.isFenced(3) {
					w.t.Error("a broker whose heartbeats arrive was fenced")
				}
			})
		})
	}
}

func TestBrokersThatWereCutOffCannotEvictAnother(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.report(steadyHeartbeats+time.Second, steady(3))
		w.report(3*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}})
		w.expect("3 [3 1 2]")
	})
}

func TestEvictedBrokerHandsOverPartitionsThatNeedItOnlyAsAFollower(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1}, []int32{3})
		hanging := map[int32]liveness.Report{1: {}, 2: {}, 3: {DiskHang: 5 * time.Second}}
		w.report(500*time.Millisecond, hanging)
		w.expect("1 [3 1]", "3 [3]")
		if _, err := w.c.ElectLeaders(kmsg.NewPtrElectLeadersRequest(), "", soon()).Wait(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
		w.expect("1 [3 1]", "3 [3]")
	})
}

func TestEachRelapseProlongsAnEviction(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		for _, tt := range []struct{ after, want time.Duration }{
			{0, 30 * time.Second}, {time.Second, time.Minute}, {time.Second, 2 * time.Minute}, {time.Second, 2 * time.Minute}, {forgiveAfter, 30 * time.Second},
		} {
			w.report(tt.after, steady(1, 2, 3))
			w.report(500*time.Millisecond, map[int32]liveness.Report{1: {}, 2: {}, 3: {DiskHang: 5 * time.Second}})
			if got := w.timeUntilRejoin(3); got != tt.want {
				w.t.Errorf("readmitted after %v, want %v", got, tt.want)
			}
		}
	})
}

func TestOnlyASecondPauseDelaysABrokersReturn(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		for _, want := range []time.Duration{0, 14 * time.Second} { // the rest of a hold of 15 s
			w.report(5*time.Second, steady(1, 2, 3))
			w.report(time.Second, steady(1, 2))
			w.report(20*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)})
			// The witnesses need a moment to reach the broker again.
			w.report(2250*time.Millisecond, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}})
			if got := w.timeUntilRejoin(3); got != want {
				w.t.Errorf("readmitted after %v, want %v", got, want)
			}
		}
	})
}

func TestEvictedBrokerRejoinsAPartitionThatNeedsIt(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.report(10*time.Second, map[int32]liveness.Report{1: {}, 3: {DiskHang: 5 * time.Second}}) // The session of broker 2 expires.
		w.expect("1 [1]")
		if code := w.rejoin(3); code != protocol.None {
			w.t.Errorf("the proposal has failed with %v", code)
		}
		w.report(2*time.Second, steady(1, 3))
		w.expect("1 [1 3]")
	})
}

func TestSlowDisksOfManyBrokersEvictNone(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		hang := liveness.Report{DiskHang: 5 * time.Second}
		w.report(500*time.Millisecond, map[int32]liveness.Report{1: {}, 2: {}, 3: hang})
		reports := map[int32]liveness.Report{1: hang, 2: hang, 3: hang}
		w.report(500*time.Millisecond, reports)
		if code := w.rejoin(3); code != protocol.None {
			w.t.Errorf("the first slow broker stays out with %v", code)
		}
		w.report(5*time.Second, reports)
		w.expect("1 [1 2 3]")
	})
}

func TestEvidenceAgainstManyEvictsNobodyAfterTheFault(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		hang := liveness.Report{DiskHang: 5 * time.Second}
		w.report(500*time.Millisecond, map[int32]liveness.Report{1: {}, 2: {}, 3: hang})
		w.report(2*time.Second, map[int32]liveness.Report{1: {}, 2: hang, 3: hang})
		w.rejoin(3)
		w.report(2*time.Second, map[int32]liveness.Report{1: {}, 2: hang, 3: {}})
		w.report(time.Minute, steady(1, 2, 3))
		w.expect("1 [1 2 3]")
	})
}

// cutOff lets brokers 1 and 2 report broker 3, which reaches both.
func (w *reporters) cutOff(d time.Duration) {
	w.report(steadyHeartbeats+time.Second, steady(1, 2, 3))
	w.report(d, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}})
}

func TestUnreachableBrokerGetsNoLeadershipWhileOneWitnessIsDown(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1})
		w.cutOff(time.Second)
		w.report(time.Minute, map[int32]liveness.Report{1: w.accusing(3), 3: {}})
		if _, err := w.c.ElectLeaders(kmsg.NewPtrElectLeadersRequest(), "", soon()).Wait(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
		w.expect("1 [3 1]")
	})
}

func TestUnreachableBrokerStaysEvictedAfterARestart(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.cutOff(time.Second)
		w.report(time.Minute, steady(1, 2))
		w.epochs[3] = w.join(3, 33)
		w.report(250*time.Millisecond, steady(1, 2, 3))
		if got := w.timeUntilRejoin(3); got != 30*time.Second {
			w.t.Errorf("readmitted after %v", got)
		}
	})
}

// restartOneOfTwoUnreachable makes brokers 4 and 5 unreachable, and restarts broker 5. It returns the reports of a
// cluster in which only broker 4 is still unreachable.
func (w *reporters) restartOneOfTwoUnreachable() map[int32]liveness.Report {
	w.place([]int32{1, 2, 4})
	w.report(steadyHeartbeats+time.Second, steady(1, 2, 3, 4, 5))
	both := liveness.Report{Silent: slices.Concat(w.accusing(4).Silent, w.accusing(5).Silent)}
	w.report(time.Second, map[int32]liveness.Report{1: both, 2: both, 3: both, 4: {}, 5: {}})
	w.report(9250*time.Millisecond, map[int32]liveness.Report{1: both, 2: both, 3: both, 4: {}})
	w.expect("1 [1 2 4]")

	w.epochs[5] = w.join(5, 55)
	witness := w.accusing(4)
	return map[int32]liveness.Report{1: witness, 2: witness, 3: witness, 4: {}, 5: {}}
}

// After a network has healed, the last reports are still current for a moment.
func TestRestartOfOneUnreachableBrokerEvictsTheOtherOnlyIfItStaysUnreachable(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3, 4, 5}, func(w *reporters) {
		onlyFour := w.restartOneOfTwoUnreachable()
		w.report(time.Second, onlyFour)
		w.expect("1 [1 2 4]")
		w.report(freshFor, onlyFour)
		w.expect("1 [1 2]")
	})
}

func TestSuspensionForgetsTheEvidenceFromBeforeARestart(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3, 4, 5}, func(w *reporters) {
		onlyFour := w.restartOneOfTwoUnreachable()
		w.suspendEvictions("true")
		w.report(time.Second, onlyFour)
		w.suspendEvictions("false")
		w.report(time.Second, onlyFour)
		w.expect("1 [1 2]")
	})
}

func TestEvidenceAgainstManyEvictsNobodyAfterARestart(t *testing.T) {
	for _, isReportedAsSilent := range []bool{false, true} {
		withReporters(t, true, []int32{1, 2, 3, 4, 5}, func(w *reporters) {
			w.place([]int32{1, 2, 3})
			w.report(steadyHeartbeats+time.Second, steady(1, 2, 3, 4, 5))
			hang, witness := liveness.Report{DiskHang: 5 * time.Second}, w.accusing(3)
			w.report(time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {}, 4: {}, 5: hang})
			w.report(time.Second, map[int32]liveness.Report{1: witness, 2: witness, 3: {}, 4: witness, 5: hang})
			w.report(5*time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {}, 4: {}, 5: hang})
			w.expect("1 [1 2 3]")

			if isReportedAsSilent {
				w.report(1500*time.Millisecond, map[int32]liveness.Report{1: {}, 2: {}, 4: {}, 5: hang})
				w.report(time.Second, map[int32]liveness.Report{1: witness, 2: witness, 4: witness, 5: hang})
				w.expect("1 [1 2]")
			}
			w.report(time.Minute, steady(1, 2, 4, 5))
			w.epochs[3] = w.join(3, 33)
			w.report(250*time.Millisecond, steady(1, 2, 3, 4, 5))
			if got := w.rejoin(3); got != protocol.None {
				w.t.Errorf("reported as silent %t: a proposal to readmit the broker gets %v", isReportedAsSilent, got)
			}
		})
	}
}

func TestLateHeartbeatsDoNotEndAnEviction(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.cutOff(time.Second)
		for range 20 {
			// This gap outlasts a report, but is too short to count as silence.
			w.report(500*time.Millisecond, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)})
			time.Sleep(100 * time.Millisecond)
			w.report(2*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}})
		}
		if got := w.rejoin(3); got != protocol.ErrIneligibleReplica {
			t.Errorf("a proposal to readmit the broker gets %v", got)
		}
	})
}

func TestSlowCommitsDoNotEndAnEviction(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.cutOff(time.Second)
		for range 20 {
			time.Sleep(time.Second) // No broker sends a heartbeat while it awaits a response.
			w.report(2*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}})
		}
		if got := w.rejoin(3); got != protocol.ErrIneligibleReplica {
			t.Errorf("a proposal to readmit the broker gets %v", got)
		}
	})
}

func TestBrokerThatCannotReachItsLeaderIsNoSecondCopy(t *testing.T) {
	withReportersAtMinISR(t, 1, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{1, 3}, []int32{2, 3})
		w.report(steadyHeartbeats+time.Second, steady(1, 2, 3))
		w.report(2*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: w.accusing(1)})
		w.expect("1 [1]", "2 [2 3]")
		if code := w.rejoin(3); code != protocol.ErrIneligibleReplica {
			w.t.Errorf("a proposal to readmit the broker gets %v", code)
		}
	})
}

func TestHeldBrokerIsTheSecondCopy(t *testing.T) {
	withReportersAtMinISR(t, 1, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{2, 3})
		for pause := range 2 {
			w.report(5*time.Second, steady(1, 2, 3))
			w.report(time.Second, steady(1, 2))
			w.report(time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)})
			w.expect("2 [2]")
			w.report(500*time.Millisecond, steady(1, 2, 3))
			if code := w.rejoin(3); code != protocol.None {
				w.t.Errorf("after pause %d, a proposal to readmit the broker gets %v", pause+1, code)
			}
		}
		w.report(10*time.Second, steady(1, 3)) // The session of broker 2 expires.
		w.expect("3 [3]")
	})
}

func TestSlowDiskKeepsTheSecondCopyAndAHangingDiskDoesNot(t *testing.T) {
	withReportersAtMinISR(t, 1, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1}, []int32{3, 1, 2})
		w.report(3*time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {DiskHang: time.Second}})
		w.expect("1 [3 1]", "1 [1 2]")
		w.report(2*time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {DiskHang: liveness.DiskHangTimeout}})
		w.expect("1 [1]", "1 [1 2]")
		w.report(250*time.Millisecond, steady(1, 2, 3))
		if code := w.rejoin(3); code != protocol.None {
			w.t.Errorf("after the hang, a proposal to readmit the broker gets %v", code)
		}
	})
}

func TestEvictedBrokerLeadsNoNewPartition(t *testing.T) {
	for minISR, want := range map[int][]string{1: {"1 [1 2]", "1 [3 1]", "3 [3]"}, 3: {"1 [3 1 2]", "1 [3 1]", "3 [3]"}} {
		withReportersAtMinISR(t, minISR, []int32{1, 2, 3}, func(w *reporters) {
			w.cutOff(time.Second)
			w.place([]int32{3, 1, 2}, []int32{3, 1}, []int32{3})
			w.expect(want...)

			req := kmsg.NewPtrCreatePartitionsRequest()
			req.Topics = []kmsg.CreatePartitionsRequestTopic{{
				Topic: "t0", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{3, 1, 2}}},
			}}
			if _, err := w.c.CreatePartitions(req, "", soon()).Wait(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
			if p, _ := w.machine.Image().Partition(protocol.TopicPartition{Topic: "t0", Partition: 1}); fmt.Sprint(p.Leader, p.ISR) != want[0] {
				w.t.Errorf("an added partition has the leader %d and the ISR %v", p.Leader, p.ISR)
			}
		})
	}
}

func TestSilentBrokerThatStaysUnfencedLeadsNoNewPartition(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3}) // This partition keeps the broker unfenced.
		w.report(2*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3)})
		if w.isFenced(3) {
			w.t.Fatal("the only replica of a partition is fenced")
		}
		w.createTopic("t1", 3, 1, 2)
		w.expect("3 [3]", "1 [1 2]")

		// Only its own heartbeat ends that, because a witness may be fenced or restarted.
		w.report(2*time.Second, map[int32]liveness.Report{1: w.accusing(3), 2: {}})
		w.createTopic("t2", 3, 1, 2)
		w.expect("3 [3]", "1 [1 2]", "1 [1 2]")

		// A first pause has no hold.
		w.report(250*time.Millisecond, steady(1, 2, 3))
		w.createTopic("t3", 3, 1, 2)
		w.expect("3 [3]", "1 [1 2]", "1 [1 2]", "3 [3 1 2]")
	})
}

func TestOnlyAMajorityOfThePingingBrokersEvicts(t *testing.T) {
	for name, tt := range map[string]struct {
		accusers []int32
		isSilent bool
		want     string
	}{
		"two of four":                       {accusers: []int32{4, 5}, want: "3 [3 1 2]"},
		"two of four, without heartbeats":   {accusers: []int32{4, 5}, isSilent: true, want: "3 [3 1 2]"},
		"three of four":                     {accusers: []int32{1, 4, 5}, want: "1 [1 2]"},
		"three of four, without heartbeats": {accusers: []int32{1, 4, 5}, isSilent: true, want: "1 [1 2]"},
	} {
		t.Run(name, func(t *testing.T) {
			withReporters(t, true, []int32{1, 2, 3, 4, 5}, func(w *reporters) {
				w.place([]int32{3, 1, 2})
				reports := steady(1, 2, 3, 4, 5)
				w.report(steadyHeartbeats+time.Second, reports)
				for _, id := range tt.accusers {
					reports[id] = w.accusing(3)
				}
				if tt.isSilent {
					delete(reports, 3)
				}
				w.report(5*time.Second, reports)
				w.expect(tt.want)
			})
		})
	}
}

func TestOneBadLinkDoesNotProlongAnEviction(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.cutOff(time.Second)
		w.report(16*time.Second, map[int32]liveness.Report{1: {}, 2: w.accusing(3), 3: {}})
		if code := w.rejoin(3); code != protocol.None {
			w.t.Errorf("a proposal to readmit the broker gets %v", code)
		}
	})
}

func TestVerdictSaysWhenAnEvictionEnds(t *testing.T) {
	var all evictions
	began, sessions := time.Now(), map[protocol.NodeID]*session{1: {}, 2: {}, 3: {}}
	all.accuse(3, unreachable, "test", began)
	for after, want := range []string{"15s true", "14s false", "13s false"} {
		now := began.Add(time.Duration(after) * time.Second)
		all.update(metadata.Empty(), sessions, now)
		if v := all.verdict(3, now); fmt.Sprint(v.Hold, v.CauseLasts) != want {
			t.Errorf("after %d s, the verdict is %+v", after, v)
		}
	}
}

func TestPreferredElectionNamesAnEviction(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1})
		w.cutOff(time.Second)
		change, err := w.c.ElectLeaders(kmsg.NewPtrElectLeadersRequest(), "", soon()).Wait(w.t.Context())
		if err != nil {
			w.t.Fatal(err)
		}
		if message := *change.Response.Topics[0].Partitions[0].ErrorMessage; !strings.Contains(message, "broker 3, is evicted") {
			w.t.Errorf("the election has failed with %q", message)
		}
	})
}

func (w *reporters) suspendEvictions(value string) {
	w.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: config.EvictionsSuspendedKey, Value: &value}},
	}}
	change, err := w.c.IncrementalAlterConfigs(req, "", soon()).Wait(w.t.Context())
	if err != nil || change.Response.Resources[0].ErrorCode != 0 {
		w.t.Fatalf("got %+v and %v", change.Response, err)
	}
}

func TestSuspensionEndsOnlyTheEvictionsOfRunningBrokers(t *testing.T) {
	withReporters(t, true, []int32{1, 2, 3}, func(w *reporters) {
		w.place([]int32{3, 1, 2})
		w.cutOff(time.Second)
		accusations := map[int32]liveness.Report{1: w.accusing(3), 2: w.accusing(3), 3: {}}
		w.suspendEvictions("true")
		w.report(250*time.Millisecond, accusations)
		w.rejoin(3)
		w.report(5*time.Second, accusations)
		w.report(2*time.Second, map[int32]liveness.Report{1: {}, 2: {}, 3: {DiskHang: 5 * time.Second}})
		w.expect("1 [1 2 3]")

		w.suspendEvictions("false")
		w.report(2*time.Second, steady(1, 2, 3))
		w.expect("1 [1 2 3]")
		w.report(2*time.Second, accusations)
		w.expect("1 [1 2]")

		w.suspendEvictions("true")
		delete(accusations, 3)
		if w.report(2*time.Second, accusations); !w.isFenced(3) {
			w.t.Error("a silent broker is not fenced")
		}
	})
}
