package controller

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// afterOutage returns a new active controller with the unfenced brokers 2, 3 and 4, none of which it has heard.
func afterOutage(t *testing.T) *world {
	w := newWorld(t, testConfig())
	for id := range int32(3) {
		w.join(id+2, 'a')
	}
	create := creation(1, "t")
	create.Topics[0].ReplicationFactor = 3
	if _, err := w.c.CreateTopics(create, "", soon()).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.log.Depose(2)
	w.log.Lead()
	synctest.Wait()
	return w
}

// afterCrash is the registration of a process that holds the lock of incarnation 'a'.
func afterCrash(id int32) *kmsg.BrokerRegistrationRequest {
	req := registration(id, 'a')
	req.IncarnationID[15] = 1
	return req
}

func (w *world) afterShutdown(id int32) *kmsg.BrokerRegistrationRequest {
	req := registration(id, 'b')
	b, _ := w.machine.Image().Broker(protocol.NodeID(id))
	req.PreviousBrokerEpoch = int64(b.Epoch)
	return req
}

func (w *world) wantRegistration(req *kmsg.BrokerRegistrationRequest, want error) {
	w.t.Helper()
	if _, err := w.c.RegisterBroker(req, soon()).Wait(w.t.Context()); !errors.Is(err, want) {
		w.t.Errorf("broker %d: got %v, want %v", req.BrokerID, err, want)
	}
}

func (w *world) hear(id int32) {
	w.t.Helper()
	b, _ := w.machine.Image().Broker(protocol.NodeID(id))
	if _, err := w.c.Heartbeat(beat(id, b.Epoch, 0), soon()).Wait(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

func TestRestartedBrokersRegisterOnceNoBrokerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterOutage(t)
		defer w.stop()
		w.wantRegistration(afterCrash(2), protocol.ErrDuplicateBrokerRegistration)
		w.wantRegistration(w.afterShutdown(3), protocol.ErrDuplicateBrokerRegistration)
		w.hear(4)
		w.wantRegistration(afterCrash(2), nil)
		w.wantRegistration(w.afterShutdown(3), nil)
	})
}

func TestCopyOfABrokerWaitsForItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterOutage(t)
		defer w.stop()
		w.hear(3)
		w.hear(4)
		w.refuse(2, 'z')
		w.wantRegistration(afterCrash(2), nil)
	})
}

// A cloned virtual machine has the same lock as its original.
func TestBrokerThatSendsHeartbeatsIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterOutage(t)
		defer w.stop()
		w.wantRegistration(afterCrash(2), protocol.ErrDuplicateBrokerRegistration)
		for id := range int32(3) {
			w.hear(id + 2)
		}
		w.wantRegistration(afterCrash(2), protocol.ErrDuplicateBrokerRegistration)
	})
}

func TestRestartedBrokersAreFencedAfterTheSilentOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterOutage(t)
		defer w.stop()
		w.wantRegistration(w.afterShutdown(2), protocol.ErrDuplicateBrokerRegistration)
		w.wantRegistration(afterCrash(3), protocol.ErrDuplicateBrokerRegistration)
		time.Sleep(9 * time.Second)
		synctest.Wait()
		p, _ := w.machine.Image().Partition(protocol.TopicPartition{Topic: "t"})
		if want := []protocol.NodeID{2, 3, 4}; !slices.Equal(p.FormerISR, want) {
			t.Errorf("the replicas left the ISR in the reverse order of %v, want %v", p.FormerISR, want)
		}
	})
}
