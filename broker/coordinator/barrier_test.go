package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// withFollower runs a test on a partition of __consumer_offsets whose follower fetches only in replicate.
func withFollower(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Topic: protocol.OffsetsTopic})
		defer w.end()
		w.minInSync = 2
		w.topic(1, 2)
		synctest.Wait()
		test(t, w)
	})
}

func (w *world) logEnd() int64 {
	w.t.Helper()
	found, err := w.partition().ListOffset(replica.ListOffsetRequest{Timestamp: replica.LatestTimestamp, CurrentLeaderEpoch: -1})
	if err != nil {
		w.t.Fatal(err)
	}
	return found.Offset
}

// replicate commits what has been appended.
func (w *world) replicate() {
	w.t.Helper()
	if _, err := w.partition().Fetch(replica.FetchRequest{Offset: w.logEnd(), Replica: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}); err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
}

// ask submits an event, and returns a channel for its result.
func (w *world) ask(event any) <-chan string {
	call, result := w.c.Submit(0, event), make(chan string, 1)
	go func() { result <- answer(call) }()
	synctest.Wait()
	return result
}

func (w *world) mustHave(result <-chan string, want string) {
	w.t.Helper()
	got := "no reply"
	select {
	case got = <-result:
	default:
	}
	if got != want {
		w.t.Errorf("got %s, want %s", got, want)
	}
}

func (w *world) mustEndAt(want int64) {
	w.t.Helper()
	if got := w.logEnd(); got != want {
		w.t.Errorf("the log ends at %d, want %d", got, want)
	}
}

var heartbeat = proof.Event{Event: get{"a"}, Level: proof.Recent}

func TestReadsShareABarrierThatFollowsThem(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		first := w.ask(get{"a"})
		second, third := w.ask(get{"a"}), w.ask(get{"a"})
		w.mustHave(first, "no reply")
		w.replicate()
		w.mustHave(first, "0")
		w.mustHave(second, "no reply") // the first barrier is older than the call
		w.replicate()
		w.mustHave(second, "0")
		w.mustHave(third, "0")
		w.mustEndAt(2)
	})
}

func TestWriteServesAsABarrier(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		w.ask(get{"a"})
		read, write := w.ask(get{"a"}), w.ask(add{"a"})
		w.replicate()
		w.mustHave(read, "0")
		w.mustHave(write, "1")
		w.mustEndAt(2)
	})
}

func TestReplacedShardRepliesToNoReadAndWritesOneBarrier(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		for _, event := range []any{get{"a"}, get{"a"}, proof.Description(get{"a"}, proof.Fresh), heartbeat} {
			w.expect(event, "COORDINATOR_NOT_AVAILABLE")
		}
		w.mustEndAt(1)
		held := w.ask(get{"a"})
		w.lead(2)
		synctest.Wait()
		w.mustHave(held, "NOT_COORDINATOR")
	})
}

func TestDescriptionWritesNothingAndWaitsForNoCommit(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		w.mustHave(w.ask(proof.Description(get{"a"}, proof.None)), "0")
		w.mustEndAt(0)
		w.ask(add{"a"})
		w.mustHave(w.ask(proof.Description(get{"a"}, proof.None)), "1")
		w.replicate()
		w.mustEndAt(1)
	})
}

func TestHeartbeatsNeedOneRecordPerLease(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		first := w.ask(heartbeat)
		w.replicate()
		w.mustHave(first, "0")
		time.Sleep(proof.Lease - time.Millisecond)
		w.mustHave(w.ask(heartbeat), "0")
		w.mustEndAt(1)

		fencing := w.ask(proof.Event{Event: get{"a"}, Level: proof.Recent, Covers: func(any) bool { return false }})
		w.mustHave(fencing, "no reply")
		w.replicate()
		w.mustHave(fencing, "0")

		time.Sleep(proof.Lease)
		w.expect(heartbeat, "COORDINATOR_NOT_AVAILABLE")
	})
}

func TestHeartbeatsOutlastNoStalledLoad(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		w.ask(add{"a"})
		w.lead(1) // the load waits for the commit of that record
		w.expect(heartbeat, "COORDINATOR_LOAD_IN_PROGRESS")
		time.Sleep(proof.Lease)
		w.expect(heartbeat, "COORDINATOR_NOT_AVAILABLE")
	})
}

func (w *world) shrinkISR() {
	shrink := record.NewPartitionChange(stateID, 0)
	shrink.ISR = []protocol.NodeID{1}
	w.apply(shrink)
}

func TestWithoutAConfirmerOnlyDescriptionsAreServedBelowMinISR(t *testing.T) {
	withFollower(t, func(_ *testing.T, w *world) {
		w.shrinkISR()
		w.mustHave(w.ask(proof.Description(get{"a"}, proof.None)), "0")
		w.mustHave(w.ask(get{"a"}), "COORDINATOR_NOT_AVAILABLE")
		w.mustHave(w.ask(heartbeat), "COORDINATOR_NOT_AVAILABLE")
	})
}

func TestOnlyReplicaWritesNoBarrierUntilItGetsAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Topic: protocol.OffsetsTopic})
		defer w.end()
		w.topic(1)
		synctest.Wait()
		w.expect(get{"a"}, "0")
		w.mustEndAt(0)

		grow := record.NewPartitionChange(stateID, 0)
		grow.Replicas, grow.ISR = []protocol.NodeID{1, 2}, []protocol.NodeID{1, 2}
		grow.Directories = make([]protocol.UUID, 2)
		w.apply(grow)
		w.expect(get{"a"}, "COORDINATOR_NOT_AVAILABLE")
	})
}

// withController is withFollower with a controller, whose every response the test sends.
func withController(t *testing.T, test func(w *world, controller chan<- error)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Topic: protocol.OffsetsTopic})
		defer w.end()
		controller := make(chan error)
		w.minInSync = 2
		w.confirm = func(ctx context.Context) error {
			select {
			case err := <-controller:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		w.topic(1, 2)
		synctest.Wait()
		test(w, controller)
	})
}

func respond(controller chan<- error, err error) {
	controller <- err
	synctest.Wait()
}

func TestControllerProvesLeadershipBelowMinISR(t *testing.T) {
	withController(t, func(w *world, controller chan<- error) {
		w.ask(add{"a"})
		w.replicate()
		w.shrinkISR()
		first, second := w.ask(get{"a"}), w.ask(get{"a"})
		w.mustHave(first, "no reply")
		respond(controller, nil)
		w.mustHave(first, "1")
		w.mustHave(second, "no reply") // the question was older than the call
		respond(controller, nil)
		w.mustHave(second, "1")
		w.mustHave(w.ask(heartbeat), "1")
		w.mustHave(w.ask(add{"a"}), "COORDINATOR_NOT_AVAILABLE")

		time.Sleep(proof.Lease)
		w.expect(heartbeat, "COORDINATOR_NOT_AVAILABLE") // the controller is silent
		replaced := w.ask(heartbeat)
		respond(controller, protocol.ErrNotLeaderForPartition)
		w.mustHave(replaced, "NOT_COORDINATOR")
	})
}

func TestEitherProofServesWhileAFollowerIsSlow(t *testing.T) {
	withController(t, func(w *world, controller chan<- error) {
		for range 2 {
			read := w.ask(get{"a"})
			respond(controller, nil)
			w.mustHave(read, "0")
		}
		w.mustEndAt(1)

		read := w.ask(get{"a"})
		respond(controller, protocol.ErrRequestTimedOut)
		w.replicate()
		w.mustHave(read, "no reply") // that barrier was older than the call
		w.replicate()
		w.mustHave(read, "0")
	})
}

func TestConfirmationShowsNoUncommittedState(t *testing.T) {
	withController(t, func(w *world, controller chan<- error) {
		w.ask(add{"a"})
		w.shrinkISR()
		read := w.ask(get{"a"})
		respond(controller, nil)
		w.mustHave(w.ask(proof.Event{Event: get{"b"}, Level: proof.Recent, Uncommitted: true}), "0")
		time.Sleep(time.Minute)
		w.mustHave(read, "COORDINATOR_NOT_AVAILABLE")
	})
}

func TestHeartbeatsOutlastAStalledLoadWhileTheControllerConfirms(t *testing.T) {
	withController(t, func(w *world, controller chan<- error) {
		w.ask(add{"a"})
		w.lead(1)
		for range 10 {
			respond(controller, nil)
		}
		w.expect(heartbeat, "COORDINATOR_LOAD_IN_PROGRESS")
		time.Sleep(proof.Lease)
		w.expect(heartbeat, "COORDINATOR_NOT_AVAILABLE")
	})
}

func TestBarrierIsWrittenOnlyIfTheFollowersDoNotConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		followers := make(chan bool)
		respond := func(confirms bool) {
			followers <- confirms
			synctest.Wait()
		}
		w := newWorld(t, Config{Topic: protocol.OffsetsTopic, AskFollowers: func(context.Context, *metadata.Partition) bool { return <-followers }})
		defer w.end()
		w.topic(1, 2)
		synctest.Wait()
		first, second := w.ask(get{"a"}), w.ask(get{"a"})
		respond(true)
		w.mustHave(first, "0")
		w.mustHave(second, "no reply") // the question was older than the call
		w.mustEndAt(0)
		respond(false)
		w.mustHave(second, "no reply")
		w.replicate()
		w.mustHave(second, "0")

		third := w.ask(get{"a"})
		respond(true)
		w.mustHave(third, "0")
		w.mustEndAt(1)

		// A question to the followers would block, so only a barrier can serve this call.
		w.shrinkISR()
		w.expect(get{"a"}, "0")
		w.mustEndAt(2)
	})
}

// A replica that no longer leads reports no record as committed, so its machine would hide acknowledged changes.
func TestCommittedStateIsNotServedOnceTheReplicaHasStoppedLeading(t *testing.T) {
	for name, replicas := range map[string][]protocol.NodeID{"the followers still confirm": {1, 2}, "there is no follower": {1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, Config{Topic: protocol.OffsetsTopic, AskFollowers: func(context.Context, *metadata.Partition) bool { return true }})
				defer w.end()
				w.topic(replicas...)
				synctest.Wait()
				w.expect(peek{"a"}, "0")

				// Only the replica learns of the change, as when its log directory fails.
				change := record.NewPartitionChange(stateID, 0)
				change.Leader = protocol.NoNode
				delta := imagetest.Delta(t, w.image, change)
				w.manager.Apply(delta, delta.Apply(w.image.Offset()+1, 1, 0))
				w.expect(peek{"a"}, "NOT_COORDINATOR")
			})
		})
	}
}

func TestControllerIsAskedAtOnceAfterALateAppend(t *testing.T) {
	withController(t, func(w *world, controller chan<- error) {
		for _, want := range []time.Duration{confirmAfter, 0} {
			began := time.Now()
			w.ask(get{"a"})
			w.ask(add{"a"})
			respond(controller, nil)
			if waited := time.Since(began); waited != want {
				w.t.Errorf("the controller was asked after %v, want %v", waited, want)
			}
			w.replicate()
		}
	})
}
