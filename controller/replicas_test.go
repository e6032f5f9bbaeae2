package controller

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

func TestConfirmationOfALeaderEpochCommitsARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		defer w.stop()
		epoch := w.join(1, 'a')
		created, err := w.create(1, "t").Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		w.machine.take()
		for leaderEpoch, want := range map[int32]protocol.Error{0: protocol.ErrInvalidUpdateVersion, -1: protocol.ErrFencedLeaderEpoch} {
			req := &kmsg.AlterPartitionRequest{Version: 3, BrokerID: 1, BrokerEpoch: int64(epoch), Topics: []kmsg.AlterPartitionRequestTopic{{
				TopicID:    created.Response.Topics[0].TopicID,
				Partitions: []kmsg.AlterPartitionRequestTopicPartition{{LeaderEpoch: leaderEpoch, PartitionEpoch: wire.ConfirmLeaderEpoch}},
			}}}
			resp, err := w.c.AlterPartition(req, soon()).Wait(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); got != want {
				t.Errorf("leader epoch %d: got %v, want %v", leaderEpoch, got, want)
			}
			w.check("NO_OP")
		}
	})
}

// confirmingLog is a log that proves its leadership without a record.
type confirmingLog struct {
	Log
	result error
}

func (l *confirmingLog) ConfirmLeadership(context.Context, protocol.ControllerEpoch) error {
	return l.result
}

func TestConfirmationOfALeaderEpochNeedsTheLogsConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		defer w.stop()
		req := &kmsg.AlterPartitionRequest{Version: 3, BrokerID: 1, BrokerEpoch: int64(w.join(1, 'a')), Topics: []kmsg.AlterPartitionRequestTopic{{
			Partitions: []kmsg.AlterPartitionRequestTopicPartition{{PartitionEpoch: wire.ConfirmLeaderEpoch}},
		}}}
		synctest.Wait()
		w.machine.take()
		log := &confirmingLog{Log: w.c.log}
		w.c.log = log
		for _, log.result = range []error{nil, protocol.ErrNotController} {
			if _, err := w.c.AlterPartition(req, soon()).Wait(t.Context()); err != log.result {
				t.Errorf("got %v, want %v", err, log.result)
			}
		}
		if written := w.machine.take(); len(written) > 0 {
			t.Errorf("wrote %v", written)
		}
	})
}
