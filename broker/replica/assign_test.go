package replica

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// fakeAssigner responds to AssignReplicasToDirs with an error code for the request, or for each
// partition.
type fakeAssigner struct {
	requests  []*kmsg.AssignReplicasToDirsRequest
	code      protocol.Error
	partition map[int32]protocol.Error
}

func (c *fakeAssigner) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	r := req.(*kmsg.AssignReplicasToDirsRequest)
	c.requests = append(c.requests, r)
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	resp.ErrorCode = int16(c.code)
	for _, d := range r.Directories {
		dir := kmsg.NewAssignReplicasToDirsResponseDirectory()
		dir.ID = d.ID
		for _, t := range d.Topics {
			topic := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
			topic.TopicID = t.TopicID
			for _, p := range t.Partitions {
				partition := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
				partition.Partition, partition.ErrorCode = p.Partition, int16(c.partition[p.Partition])
				topic.Partitions = append(topic.Partitions, partition)
			}
			dir.Topics = append(dir.Topics, topic)
		}
		resp.Directories = append(resp.Directories, dir)
	}
	return resp, nil
}

// Only the assignments that the controller has not accepted are retried.
func TestAssign(t *testing.T) {
	topic, dir, other := protocol.NewUUID(), protocol.NewUUID(), protocol.NewUUID()
	wanted := map[partitionKey]protocol.UUID{{topic, 0}: dir, {topic, 1}: dir, {topic, 2}: other}
	for _, test := range []struct {
		assigner fakeAssigner
		again    []int32
	}{
		{fakeAssigner{}, nil},
		{fakeAssigner{code: protocol.ErrStaleBrokerEpoch}, []int32{0, 1, 2}},
		{fakeAssigner{partition: map[int32]protocol.Error{1: protocol.ErrUnknownServerError}}, []int32{1}},
		{fakeAssigner{partition: map[int32]protocol.Error{0: protocol.ErrUnknownTopicID, 2: protocol.ErrNotLeaderForPartition}}, nil},
	} {
		m := NewManager(Config{Node: 1, ISR: ISRConfig{Controller: &test.assigner, Epoch: func() protocol.BrokerEpoch { return 7 }}}, zerolog.Nop())
		retry := m.assign(t.Context(), maps.Clone(wanted))
		if len(retry) != len(test.again) {
			t.Errorf("%+v: retried %v", test.assigner.partition, retry)
		}
		for _, partition := range test.again {
			if retry[partitionKey{topic, partition}] != wanted[partitionKey{topic, partition}] {
				t.Errorf("partition %d is not retried: %v", partition, retry)
			}
		}
		if r := test.assigner.requests[0]; r.BrokerID != 1 || r.BrokerEpoch != 7 || len(r.Directories) != 2 {
			t.Errorf("request %+v", r)
		}
	}
}

// A retry does not overwrite an assignment that was added during the failed request.
func TestNewAssignmentIsKept(t *testing.T) {
	a := assignments{wake: make(chan struct{}, 1), pending: map[partitionKey]protocol.UUID{}}
	key, other := partitionKey{protocol.NewUUID(), 0}, partitionKey{protocol.NewUUID(), 0}
	old, dir := protocol.NewUUID(), protocol.NewUUID()
	a.add(map[partitionKey]protocol.UUID{key: old, other: old})
	failed := a.take()
	a.add(map[partitionKey]protocol.UUID{key: dir})
	a.requeue(failed)
	if got := a.take(); got[key] != dir || got[other] != old {
		t.Errorf("%v, want %v at its new place %v", got, key, dir)
	}
}

// Every assignment is sent, in requests of limited size.
func TestAssignmentsAreBounded(t *testing.T) {
	a := assignments{wake: make(chan struct{}, 1), pending: map[partitionKey]protocol.UUID{}}
	topic, dir := protocol.NewUUID(), protocol.NewUUID()
	all := map[partitionKey]protocol.UUID{}
	for i := range int32(maxAssignments + 10) {
		all[partitionKey{topic, i}] = dir
	}
	a.add(all)
	seen := map[partitionKey]protocol.UUID{}
	for _, want := range []int{maxAssignments, 10} {
		select {
		case <-a.wake:
		default:
			t.Fatal("wake has no token")
		}
		a.add(map[partitionKey]protocol.UUID{{topic, 0}: dir}) // signals wake again before take does
		got := a.take()
		if len(got) < want {
			t.Errorf("%d are taken, want %d", len(got), want)
		}
		maps.Copy(seen, got)
	}
	if len(seen) != len(all) {
		t.Errorf("%d of %d were sent", len(seen), len(all))
	}
}

func TestFailedAssignmentIsAWarningExceptDuringShutdown(t *testing.T) {
	for _, shuttingDown := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		if shuttingDown {
			cancel()
		}
		var log strings.Builder
		controller := &fakeAssigner{code: protocol.ErrNotController}
		m := NewManager(Config{Node: 1, ISR: ISRConfig{Controller: controller, Epoch: func() protocol.BrokerEpoch { return 7 }}}, zerolog.New(&log))
		m.assign(ctx, map[partitionKey]protocol.UUID{{protocol.NewUUID(), 0}: protocol.NewUUID()})
		if strings.Contains(log.String(), `"level":"warn"`) == shuttingDown {
			t.Errorf("shutting down: %v; the log has %q", shuttingDown, log.String())
		}
		cancel()
	}
}
