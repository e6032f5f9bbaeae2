package mirror

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// roundTest has a syncer with the empty, paused topics "in" and "out". It plays a source on which a
// group has committed offset 1 of "in", and the local coordinator, which has offset 0.
type roundTest struct {
	*datatest.World
	syncer     *syncer
	definition mirrorstate.Definition
	// ends has the high watermark of each topic that the source has.
	ends    map[string]int64
	commits int
}

// testRound begins a round that waits for a record of "out".
func testRound(t *testing.T, test func(*testing.T, *roundTest)) {
	synctest.Test(t, func(t *testing.T) {
		r := &roundTest{
			World: datatest.New(t), ends: map[string]int64{"in": 0, "out": 1},
			definition: mirrorstate.Definition{Name: "old", ClusterID: "source", Groups: ".*"},
		}
		service := New(Config{
			Node: 1, Replicas: r.Manager, Now: time.Now, Controller: r,
			Dial: func(context.Context, protocol.NodeID) (peer.Conn, error) { return r, nil },
			Open: func(string) (Access, error) {
				return Access{Bootstrap: []string{"source:1"}, Dial: func(context.Context, string, bool) (peer.Conn, error) { return r, nil }}, nil
			},
		}, r.Log())
		m := &mirror{Service: service, name: "old", clusterID: "source", rate: newRate()}
		m.router, m.syncer = newRouter(m), newSyncer(m)
		service.mirrors["old"], r.syncer = m, m.syncer
		r.Apply(&record.RegisterBroker{BrokerID: 1}, &record.FeatureLevel{Name: mirrorstate.Feature, Level: 1}, &record.Config{
			ResourceType: mirrorstate.ResourceType, ResourceName: "old", Name: mirrorstate.DefinitionKey, Value: new(string(mirrorstate.Encode(r.definition))),
		})
		r.DeletableTopic(protocol.OffsetsTopic)
		for _, topic := range []string{"in", "out"} {
			r.DeletableTopic(topic)
			r.setState(topic, mirrorstate.Paused)
		}
		r.pass(t.Context())
		if found := m.syncer.status(); found.waiting.Text != "out-0 has been copied up to offset 0 of 1" || r.commits > 0 {
			t.Fatalf("got %d commits, and the findings %+v", r.commits, found)
		}
		test(t, r)
	})
}

func (r *roundTest) setState(topic string, state mirrorstate.State) {
	r.setTopic(topic, mirrorstate.Topic{Mirror: "old", State: state, CaughtUp: true})
}

func (r *roundTest) setTopic(topic string, state mirrorstate.Topic) {
	value := string(mirrorstate.Encode(state))
	r.Apply(&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: topic, Name: mirrorstate.TopicKey, Value: &value})
	r.syncer.image.Store(r.Image())
	r.syncer.router.update(r.Image(), r.definition)
}

// pass runs the syncer's work for one interval.
func (r *roundTest) pass(ctx context.Context) {
	r.syncer.pass(ctx, r.definition)
	r.syncer.continueRound(ctx)
}

func (r *roundTest) Version(req kmsg.Request) (int16, error) { return req.MaxVersion(), nil }
func (r *roundTest) Close() error                            { return nil }

func (r *roundTest) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.Request(ctx, req)
}

func (r *roundTest) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch resp := req.ResponseKind().(type) {
	case *kmsg.MetadataResponse:
		resp.ClusterID, resp.Brokers = new("source"), []kmsg.MetadataResponseBroker{{Host: "source", Port: 1}}
		for topic := range r.ends {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: &topic, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)})
		}
		return resp, nil
	case *kmsg.ListOffsetsResponse:
		for topic, end := range r.ends {
			resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: end}}})
		}
		return resp, nil
	case *kmsg.ListGroupsResponse:
		resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "group"}}
		return resp, nil
	case *kmsg.OffsetFetchResponse:
		resp.Topics = []kmsg.OffsetFetchResponseTopic{{Topic: "in", Partitions: []kmsg.OffsetFetchResponseTopicPartition{{Offset: 1}}}}
		return resp, nil
	case *kmsg.DescribeLogDirsResponse:
		if mirrorgroups.WriteCall.IsIn(req) {
			r.commits++
			mirrorgroups.WriteCall.Respond(resp, mirrorgroups.WriteResult{})
			return resp, nil
		}
		copied := mirrorgroups.Position{Key: mirrorgroups.Key{Group: "group", Topic: "in"}, Standing: mirrorgroups.Copied}
		mirrorgroups.DescribeCall.Respond(resp, mirrorgroups.Description{NumShards: 1, Shards: []int32{0}, Positions: []mirrorgroups.Position{copied}})
		return resp, nil
	default:
		return resp, nil
	}
}

func TestRoundWaitsOnlyForRecordsThatTheSourceStillHas(t *testing.T) {
	for name, tt := range map[string]struct {
		ends    map[string]int64
		commits int
	}{
		"grown":     {map[string]int64{"in": 0, "out": 2}, 0},
		"truncated": {map[string]int64{"in": 0, "out": 0}, 1},
		"deleted":   {map[string]int64{"in": 0}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			testRound(t, func(t *testing.T, r *roundTest) {
				r.ends = tt.ends
				r.pass(t.Context())
				if r.commits != tt.commits {
					t.Errorf("got %d commits, want %d", r.commits, tt.commits)
				}
			})
		})
	}
}

func TestFailoverOfOneTopicReleasesNoOffsetsOfAnother(t *testing.T) {
	testRound(t, func(t *testing.T, r *roundTest) {
		r.setState("out", mirrorstate.Closing)
		r.syncer.continueRound(t.Context())
		if r.commits > 0 {
			t.Error("the offset of the input is copied, although the output is lost")
		}
	})
}

func TestUnfinishedFailoverTakesNoNewOffsets(t *testing.T) {
	testRound(t, func(t *testing.T, r *roundTest) {
		r.setTopic("in", mirrorstate.Topic{Mirror: "old", State: mirrorstate.Paused, CaughtUp: true, FailingOver: true})
		r.setState("out", mirrorstate.Promoted)
		r.pass(t.Context()) // drops the round that waits for the output
		r.pass(t.Context())
		if r.commits > 0 {
			t.Error("the offset of the input is copied, although the output is lost")
		}
	})
}

func TestFirstCopyTakesNewEndsOnlyWhileItsLapsGetShorter(t *testing.T) {
	for name, tt := range map[string]struct {
		laps []time.Duration
	}{
		"small topic": {[]time.Duration{time.Second}},
		"large topic": {[]time.Duration{10 * time.Hour, time.Hour, time.Minute, time.Second}},
		"always lags": {[]time.Duration{time.Hour, time.Minute, time.Minute}},
	} {
		now := time.Now()
		l := &lap{ends: []int64{0}, began: now}
		for i, took := range tt.laps {
			l.advance(now.Add(took/2), false, []int64{-1})
			if l.isLast || l.ends[0] != int64(i) {
				t.Fatalf("%s: lap %d is %+v", name, i, l)
			}
			now = now.Add(took)
			l.advance(now, true, []int64{int64(i + 1)})
		}
		l.advance(now.Add(time.Minute), true, []int64{-1}) // a transaction is still open
		if !l.isLast || l.ends[0] != int64(len(tt.laps)-1) {
			t.Errorf("%s: the last lap is %+v", name, l)
		}
	}
}
