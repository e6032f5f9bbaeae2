package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// joining is a leader whose only follower, broker 2, is outside of the ISR.
type joining struct {
	t          *testing.T
	manager    *Manager
	partition  *Partition
	log        *fakeLog
	controller *fakeController
	// start is the follower's log start offset.
	start int64
}

func withFollowerOutsideISR(t *testing.T, minInSync int, test func(*joining)) {
	controller := &fakeController{respond: func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
		return alterResponse(req, protocol.None, 2), nil
	}}
	proposing(t, controller, func(m *Manager, p *Partition, log *fakeLog) {
		after := registration(1, 0, 1, 2)
		after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 1
		p.become(after, actionUpdate, log, 0)
		p.setConfig(&TopicConfig{MinInSyncReplicas: minInSync, Deletes: true})
		test(&joining{t: t, manager: m, partition: p, log: log, controller: controller})
	})
}

func (j *joining) write() {
	j.t.Helper()
	if _, err := j.partition.AppendAsLeader(records(10), false, storage.AppendOptions{}); err != nil {
		j.t.Fatal(err)
	}
}

// fetch writes ten records during the round trip before each fetch.
func (j *joining) fetch(offsets ...int64) {
	j.t.Helper()
	for _, offset := range offsets {
		time.Sleep(100 * time.Millisecond)
		j.write()
		req := FetchRequest{Offset: offset, LogStartOffset: j.start, Replica: 2, ReplicaEpoch: 12, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
		if _, err := j.partition.Fetch(req); err != nil {
			j.t.Fatal(err)
		}
	}
}

func (j *joining) expect(highWatermark int64, proposals int) {
	j.t.Helper()
	synctest.Wait()
	if got, _ := j.partition.HighWatermark(); got != highWatermark || len(j.controller.requests) != proposals {
		j.t.Errorf("high watermark %d after %d proposals, want %d after %d", got, len(j.controller.requests), highWatermark, proposals)
	}
}

func TestFollowerThatKeepsUpJoinsUnderSteadyWrites(t *testing.T) {
	withFollowerOutsideISR(t, 1, func(j *joining) {
		j.fetch(0, 10)
		j.expect(20, 0)
		j.fetch(20)
		j.write()
		j.expect(20, 1)
	})
}

// A follower adopts the log start offset only up to the high watermark, which stands still below the minimum ISR.
func TestFollowerJoinsALeaderWhoseLogStartRoseAtItsElection(t *testing.T) {
	withFollowerOutsideISR(t, 2, func(j *joining) {
		j.write()
		j.expect(0, 0)
		j.log.start = 5
		after := registration(1, 1, 1, 2)
		after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 2
		j.partition.become(after, actionLead, j.log, 0)
		req := FetchRequest{Offset: 10, Replica: 2, ReplicaEpoch: 12, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
		for range 2 {
			fetched, err := j.partition.Fetch(req)
			if err != nil {
				t.Fatal(err)
			}
			req.LogStartOffset = min(fetched.LogStartOffset, fetched.HighWatermark)
		}
		synctest.Wait()
		if len(j.controller.requests) != 1 {
			t.Errorf("%d proposals for a follower that begins at %d", len(j.controller.requests), req.LogStartOffset)
		}
	})
}

func TestEvictedFollowerJoinsOnlyAnISRThatNeedsIt(t *testing.T) {
	for minInSync, want := range map[int]struct {
		highWatermark int64
		proposals     int
	}{1: {40, 0}, 2: {0, 1}} {
		withFollowerOutsideISR(t, minInSync, func(j *joining) {
			j.manager.cfg.ISR.IsEvicted = func(id protocol.NodeID, _ int) bool { return id == 2 }
			j.fetch(0, 10, 20)
			j.write()
			j.expect(want.highWatermark, want.proposals)
		})
	}
}

func TestFollowerThatIsFarBehindAStalledHighWatermarkStaysOut(t *testing.T) {
	withFollowerOutsideISR(t, 2, func(j *joining) {
		j.fetch(0, 10, 11, 12, 13)
		j.expect(0, 0)
		j.fetch(50, 60)
		j.expect(0, 1)
	})
}

func TestFollowerThatCannotAppendStaysOutOfTheISR(t *testing.T) {
	withFollowerOutsideISR(t, 2, func(j *joining) {
		j.fetch(0, 10, 10, 10)
		j.expect(0, 0)
	})
}

func TestHighWatermarkStopsWaitingForACandidate(t *testing.T) {
	changeBroker := func(change record.Record) func(*joining) {
		return func(j *joining) {
			replicas := []protocol.NodeID{1, 2}
			delta := imagetest.Delta(j.t, j.manager.image.Load(),
				&record.Topic{Name: "t", TopicID: j.partition.topicID},
				&record.Partition{TopicID: j.partition.topicID, Leader: 1, Replicas: replicas, ISR: replicas[:1]},
				change,
			)
			img := delta.Apply(30, 1, 0)
			j.manager.image.Store(img)
			j.manager.stopAwaitingInactive(delta, img)
		}
	}
	for name, event := range map[string]func(*joining){
		"that falls behind":     func(j *joining) { j.fetch(15) },
		"that stops fetching":   func(*joining) { time.Sleep(minCandidateWait) },
		"that repeats a fetch":  func(j *joining) { j.fetch(10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10) },
		"that is fenced":        changeBroker(&record.BrokerRegistrationChange{BrokerID: 2, BrokerEpoch: 12, Fenced: 1}),
		"that is shutting down": changeBroker(&record.BrokerRegistrationChange{BrokerID: 2, BrokerEpoch: 12, InControlledShutdown: 1}),
	} {
		t.Run(name, func(t *testing.T) {
			withFollowerOutsideISR(t, 1, func(j *joining) {
				j.fetch(0, 10)
				j.write()
				j.expect(20, 0)
				event(j)
				j.expect(j.log.LEO(), 0)
			})
		})
	}
}

func TestFollowerWithSlowRoundsDelaysNobody(t *testing.T) {
	withFollowerOutsideISR(t, 1, func(j *joining) {
		for range 3 {
			j.fetch(j.log.LEO())
			time.Sleep(maxJoinRound(j.manager.cfg.ISR.MaxLag))
		}
		j.fetch(j.log.LEO())
		j.write()
		j.expect(50, 0)
	})
}

func TestFollowerJoinsWhileTheLogStartKeepsRising(t *testing.T) {
	withFollowerOutsideISR(t, 1, func(j *joining) {
		deleteBefore := func(offset int64) {
			if _, err := j.partition.DeleteRecords(offset); err != nil {
				t.Fatal(err)
			}
		}
		j.fetch(0)
		deleteBefore(5)
		j.fetch(10, 20)
		j.expect(20, 0) // it would bring deleted records back
		j.start = 5
		deleteBefore(15)
		j.fetch(30)
		j.expect(30, 1)
	})
}

func TestFollowerThatTheLogStartOutrunsGetsTheRecordsFromThere(t *testing.T) {
	log := &fakeLog{leo: 100}
	p := leading(log, TopicConfig{}, 1, 2)
	for _, step := range []struct {
		start, offset, followerStart int64
		served                       bool
	}{{10, 5, 0, false}, {20, 10, 10, true}, {20, 10, 10, false}, {40, 30, 20, false}} {
		log.start, log.reads = step.start, 0
		_, err := p.Fetch(FetchRequest{Offset: step.offset, LogStartOffset: step.followerStart, Replica: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		if (err == nil) != step.served || (log.reads > 0) != step.served || p.leading.followers[0].leo != unknownLEO {
			t.Errorf("%+v: %d reads, error %v, follower's LEO %d", step, log.reads, err, p.leading.followers[0].leo)
		}
	}
}
