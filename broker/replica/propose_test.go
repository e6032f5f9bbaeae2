package replica

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestNextISR(t *testing.T) {
	now := time.Unix(100, 0)
	ago := func(s int) time.Time { return now.Add(time.Duration(-s) * time.Second) }
	epochs := map[protocol.NodeID]protocol.BrokerEpoch{1: 11, 2: 12, 3: 13}
	base := isrInput{
		local: 1, highWatermark: 50, epochStart: 40, leo: 60, now: now, maxLag: 30 * time.Second,
		brokerEpoch: func(id protocol.NodeID) (protocol.BrokerEpoch, bool) { e, ok := epochs[id]; return e, ok },
	}
	two := func(leo int64, epoch protocol.BrokerEpoch, caughtUp time.Time) follower {
		return follower{id: 2, leo: leo, epoch: epoch, caughtUp: caughtUp, candidacy: &candidacy{proven: true}}
	}
	for _, tc := range []struct {
		name      string
		committed []protocol.NodeID
		follower  follower
		change    func(*isrInput)
		want      []protocol.NodeID
	}{
		{"stays", []protocol.NodeID{1, 2}, two(55, 12, ago(10)), nil, []protocol.NodeID{1, 2}},
		{"lags", []protocol.NodeID{1, 2}, two(55, 12, ago(31)), nil, []protocol.NodeID{1}},
		{"idle at the end", []protocol.NodeID{1, 2}, two(60, 12, ago(99)), nil, []protocol.NodeID{1, 2}},
		{"joins", []protocol.NodeID{1}, two(50, 12, ago(0)), nil, []protocol.NodeID{1, 2}},
		{"below the high watermark", []protocol.NodeID{1}, two(49, 12, ago(0)), nil, []protocol.NodeID{1}},
		{"below the start of the epoch", []protocol.NodeID{1}, two(50, 12, ago(0)), func(in *isrInput) { in.epochStart = 51 }, []protocol.NodeID{1}},
		// Regression B051: the follower fetched before it lost its disk.
		{"an earlier incarnation of its broker", []protocol.NodeID{1}, two(60, 9, ago(0)), nil, []protocol.NodeID{1}},
		{"a broker that sends no epoch", []protocol.NodeID{1}, two(60, -1, ago(0)), nil, []protocol.NodeID{1, 2}},
		{"fenced", []protocol.NodeID{1}, follower{id: 4, leo: 60, epoch: 14, candidacy: &candidacy{proven: true}}, nil, []protocol.NodeID{1}},
		{"has never fetched", []protocol.NodeID{1}, two(unknownLEO, -1, time.Time{}), func(in *isrInput) { in.highWatermark, in.epochStart = 0, 0 }, []protocol.NodeID{1}},
		{"a changed ISR is sorted", []protocol.NodeID{1, 3}, two(50, 12, ago(0)), func(in *isrInput) { in.local = 3 }, []protocol.NodeID{2, 3}},
		{"an unchanged ISR keeps its order", []protocol.NodeID{2, 1}, two(60, 12, ago(0)), nil, []protocol.NodeID{2, 1}},
		{"not a replica any more", []protocol.NodeID{1, 3}, two(55, 12, ago(0)), nil, []protocol.NodeID{1, 2}},
	} {
		in := base
		in.committed, in.followers = tc.committed, []follower{tc.follower}
		if tc.change != nil {
			tc.change(&in)
		}
		if got := nextISR(in); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// fakeController responds to AlterPartition by calling a function.
type fakeController struct {
	respond  func(*kmsg.AlterPartitionRequest) (kmsg.Response, error)
	requests chan *kmsg.AlterPartitionRequest
}

func (d *fakeController) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	alter := req.(*kmsg.AlterPartitionRequest)
	d.requests <- alter
	return d.respond(alter)
}

// alterResponse returns a response with the same result for every partition.
func alterResponse(req *kmsg.AlterPartitionRequest, code protocol.Error, partitionEpoch int32) *kmsg.AlterPartitionResponse {
	resp := kmsg.NewPtrAlterPartitionResponse()
	for _, t := range req.Topics {
		topic := kmsg.NewAlterPartitionResponseTopic()
		topic.TopidID = t.TopicID
		for _, p := range t.Partitions {
			result := kmsg.NewAlterPartitionResponseTopicPartition()
			result.Partition, result.ErrorCode, result.PartitionEpoch = p.Partition, int16(code), partitionEpoch
			topic.Partitions = append(topic.Partitions, result)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// proposing runs a manager with one partition that broker 1 leads and broker 2 follows.
func proposing(t *testing.T, d *fakeController, do func(m *Manager, p *Partition, log *fakeLog)) {
	synctest.Test(t, func(t *testing.T) {
		d.requests = make(chan *kmsg.AlterPartitionRequest, 10)
		m := NewManager(Config{Node: 1, ISR: ISRConfig{
			Controller: d, Epoch: func() protocol.BrokerEpoch { return 11 }, MaxLag: 10 * time.Second,
		}}, zerolog.Nop())
		delta := imagetest.Delta(t, metadata.Empty(),
			&record.RegisterBroker{BrokerID: 1, BrokerEpoch: 11}, &record.RegisterBroker{BrokerID: 2, BrokerEpoch: 12})
		m.image.Store(delta.Apply(20, 1, 0))
		log := &fakeLog{}
		p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{MinInSyncReplicas: 1}, m)
		p.become(registration(1, 0, 1, 2), actionLead, log, 0)
		m.partitions.add(partitionKey{p.topicID, 0}, p)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- m.Run(ctx) }()
		do(m, p, log)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func fetchFrom2(t *testing.T, p *Partition, offset int64) {
	t.Helper()
	if _, err := p.Fetch(FetchRequest{Offset: offset, Replica: 2, ReplicaEpoch: 12, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}); err != nil {
		t.Fatal(err)
	}
}

// Partitions beyond the limit of one request go into the next, even if more are added between the
// wakeup and the request.
func TestProposalsAreSplitIntoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProposer(ISRConfig{Controller: &fakeController{}}, zerolog.Nop())
		for range maxProposals + 1 {
			p.add(new(Partition))
		}
		<-p.wake
		p.add(new(Partition))
		if n := len(p.take()); n != maxProposals {
			t.Errorf("a request carries %d", n)
		}
		<-p.wake
		if n := len(p.take()); n != 2 {
			t.Errorf("%d were left, not 2", n)
		}
	})
}

// A silent follower leaves the ISR, and the high watermark advances once an image shows that. The
// follower rejoins when it has caught up.
func TestISRShrinksAndGrows(t *testing.T) {
	d := &fakeController{respond: func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
		return alterResponse(req, protocol.None, req.Topics[0].Partitions[0].PartitionEpoch+1), nil
	}}
	proposing(t, d, func(_ *Manager, p *Partition, log *fakeLog) {
		mustAppend(t, p, 3)
		req := <-d.requests
		if got := req.Topics[0].Partitions[0]; len(got.NewEpochISR) != 1 || got.NewEpochISR[0].BrokerID != 1 || got.NewEpochISR[0].BrokerEpoch != 11 || req.BrokerEpoch != 11 {
			t.Fatalf("proposed %+v", req)
		}
		synctest.Wait()
		wantHighWatermark(t, p, log, 0) // accepted, but no image has shown it
		after := registration(1, 0, 1, 2)
		after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 1
		p.become(after, actionUpdate, log, 0)
		wantHighWatermark(t, p, log, 3)

		fetchFrom2(t, p, 2) // still below the high watermark
		synctest.Wait()
		if len(d.requests) > 0 {
			t.Fatal("a follower below the high watermark is proposed")
		}
		fetchFrom2(t, p, 3)
		req = <-d.requests
		if got := req.Topics[0].Partitions[0]; len(got.NewEpochISR) != 2 || got.NewEpochISR[1].BrokerEpoch != 12 || got.PartitionEpoch != 1 {
			t.Fatalf("proposed %+v", got)
		}
		synctest.Wait()
		mustAppend(t, p, 1)
		wantHighWatermark(t, p, log, 3) // a proposed member already counts
		fetchFrom2(t, p, 4)
		wantHighWatermark(t, p, log, 4)
	})
}

// A proposal with an unknown outcome is repeated, and stays in the maximal ISR until the controller
// definitely rejects it.
func TestUnknownOutcome(t *testing.T) {
	responses := []func(*kmsg.AlterPartitionRequest) (kmsg.Response, error){
		func(*kmsg.AlterPartitionRequest) (kmsg.Response, error) { return nil, errors.New("timed out") },
		func(*kmsg.AlterPartitionRequest) (kmsg.Response, error) {
			resp := kmsg.NewPtrAlterPartitionResponse()
			resp.ErrorCode = int16(protocol.ErrNotController)
			return resp, nil
		},
		func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
			return alterResponse(req, protocol.ErrIneligibleReplica, 0), nil
		},
	}
	d := &fakeController{}
	d.respond = func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
		next := responses[0]
		responses = responses[1:]
		return next(req)
	}
	proposing(t, d, func(_ *Manager, p *Partition, log *fakeLog) {
		after := registration(1, 0, 1, 2)
		after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 1
		p.become(after, actionUpdate, log, 0)
		fetchFrom2(t, p, 0)
		for round := range 3 {
			if req := <-d.requests; len(req.Topics[0].Partitions[0].NewEpochISR) != 2 {
				t.Fatalf("proposed %+v", req)
			}
			if round < 2 { // the third response may already have arrived
				mustAppend(t, p, 1)
				wantHighWatermark(t, p, log, 0)
			}
		}
		synctest.Wait()
		wantHighWatermark(t, p, log, log.leo) // after the rejection, the leader is the only member
	})
}

// A controller may not know a topic because it was deleted, or because that controller is no longer
// active. Another controller may have accepted the proposal, so it stays in the maximal ISR until
// an image shows the outcome.
func TestProposalForUnknownTopic(t *testing.T) {
	for _, code := range []protocol.Error{protocol.ErrUnknownTopicID, protocol.ErrUnknownTopicOrPartition} {
		d := &fakeController{}
		d.respond = func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) { return alterResponse(req, code, 0), nil }
		proposing(t, d, func(_ *Manager, p *Partition, log *fakeLog) {
			after := registration(1, 0, 1, 2)
			after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 1
			p.become(after, actionUpdate, log, 0)
			fetchFrom2(t, p, 0)
			<-d.requests
			synctest.Wait()
			mustAppend(t, p, 1)
			wantHighWatermark(t, p, log, 0)
			time.Sleep(time.Minute)
			synctest.Wait()
			if n := len(d.requests); n != 0 {
				t.Errorf("%v: %d more requests", code, n)
			}
		})
	}
}

// The controller accepts a proposal, the response is lost, and the retry fails for its partition
// epoch. The leader then stops retrying (regression B050), and takes the next partition epoch from
// the image.
func TestLostAlterPartitionResponse(t *testing.T) {
	d := &fakeController{}
	lost := false
	d.respond = func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
		p := req.Topics[0].Partitions[0]
		switch {
		case !lost:
			lost = true
			return nil, errors.New("connection reset")
		case p.PartitionEpoch == 0:
			return alterResponse(req, protocol.ErrInvalidUpdateVersion, 0), nil
		}
		return alterResponse(req, protocol.None, p.PartitionEpoch+1), nil
	}
	proposing(t, d, func(_ *Manager, p *Partition, log *fakeLog) {
		mustAppend(t, p, 3)
		for range 2 {
			if got := (<-d.requests).Topics[0].Partitions[0]; len(got.NewEpochISR) != 1 || got.PartitionEpoch != 0 {
				t.Fatalf("proposed %+v", got)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := len(d.requests); n != 0 {
			t.Errorf("the refused proposal was made %d times more", n)
		}
		after := registration(1, 0, 1, 2)
		after.ISR, after.PartitionEpoch = []protocol.NodeID{1}, 1
		p.become(after, actionUpdate, log, 0)
		fetchFrom2(t, p, 3)
		if got := (<-d.requests).Topics[0].Partitions[0]; len(got.NewEpochISR) != 2 || got.PartitionEpoch != 1 {
			t.Fatalf("proposed %+v", got)
		}
	})
}
