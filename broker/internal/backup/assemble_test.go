package backup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

var (
	ordersID, transactionsID = protocol.UUID{1}, protocol.UUID{2}
	orders, transactions     = key{TopicID: ordersID.String()}, key{TopicID: transactionsID.String()}
)

// flawlessAttempt returns a round of the time 2000. Broker 1 leads __transaction_state-0 and lists
// producer 7. Broker 2 leads orders-0, which has grown from 5 to 9 since the point of the time 1000.
func flawlessAttempt(t *testing.T) *attempt {
	a := &attempt{
		s: &Service{cfg: Config{Node: 1}}, request: request{TimeMs: 2000}, image: metadata.Empty(),
		previous: &point.Point{ID: point.ID{TimeMs: 1000, Atomic: true}, AtomicMs: 1000, SettledMs: 1000, Topics: []point.Topic{
			{ID: orders.TopicID, Name: "orders", Partitions: []point.Partition{{End: 5}}},
		}},
		members: []*member{
			{link: &peer.Link{Broker: 1}, released: response{Led: []led{{key: transactions}}, Committing: []int64{7}}},
			{
				link: &peer.Link{Broker: 2}, released: response{Led: []led{{key: orders}}},
				written: response{Results: []result{{key: orders, Partition: &point.Partition{End: 9}}}},
			},
		},
	}
	replicas := []protocol.NodeID{1, 2}
	replay(t, a,
		&record.Topic{Name: "orders", TopicID: ordersID}, &record.Partition{TopicID: ordersID, Leader: 2, Replicas: replicas, ISR: replicas},
		&record.Topic{Name: protocol.TransactionStateTopic, TopicID: transactionsID},
		&record.Partition{TopicID: transactionsID, Leader: 1, Replicas: replicas, ISR: replicas},
	)
	return a
}

// replay changes the metadata that the coordinator sees after the release.
func replay(t *testing.T, a *attempt, records ...record.Record) {
	a.image = imagetest.Delta(t, a.image, records...).Apply(a.image.Offset()+1, 0, 0)
}

func election(topic protocol.UUID, leader protocol.NodeID) record.Record {
	change := record.NewPartitionChange(topic, 0)
	change.Leader = leader
	return change
}

// summary describes what a point has of orders-0, and all else that differs from a flawless one.
func summary(p *point.Point) string {
	parts := []string{"no orders"}
	if partition := p.Partition(orders.TopicID, 0); p.Topic(orders.TopicID) != nil {
		parts[0] = fmt.Sprint("end ", partition.End)
		if partition.Behind {
			parts[0] += " behind"
		}
	}
	if len(p.Committing) != 1 {
		parts = append(parts, fmt.Sprint("committing ", p.Committing))
	}
	if p.SettledMs != p.ID.TimeMs {
		parts = append(parts, fmt.Sprint("settled ", p.SettledMs))
	}
	for _, h := range p.Holds {
		parts = append(parts, fmt.Sprintf("holds %d for %s, vanished %t", h.PointMs, h.Topic, h.Vanished))
	}
	for _, f := range p.Flaws {
		parts = append(parts, "flaw "+f.Reason)
	}
	return strings.Join(parts, "; ")
}

func TestAssemble(t *testing.T) {
	loading := metadata.Origin{Point: "p", State: metadata.RestoreLoading}.String()
	for _, c := range []struct {
		name    string
		change  func(a *attempt, leader *member)
		records []record.Record
		want    string
	}{
		{name: "all is well", want: "end 9"},
		{name: "the partition is unchanged", change: func(_ *attempt, m *member) { m.written.Results = nil }, want: "end 5"},
		{
			name: "the leader has failed", change: func(_ *attempt, m *member) { m.err = errors.New("timeout") },
			want: "end 5 behind; flaw orders-0: broker 2: timeout",
		},
		{
			name: "the high watermark is unknown", change: func(_ *attempt, m *member) { m.released.Led[0].Error = "not yet" },
			want: "end 5 behind; flaw orders-0: not yet",
		},
		{
			name: "the uploads have stopped halfway", change: func(_ *attempt, m *member) { m.written.Results[0].Error = "slow" },
			want: "end 9 behind; flaw orders-0: slow",
		},
		{
			name: "the uploads have failed", change: func(_ *attempt, m *member) { m.written.Results[0] = result{key: orders, Error: "down"} },
			want: "end 5 behind; flaw orders-0: down",
		},
		{
			name: "another broker leads", records: []record.Record{election(ordersID, 1)},
			want: "end 5 behind; flaw orders-0: broker 1 was not leading it in leader epoch 1",
		},
		{
			name: "the same broker leads in a later epoch", records: []record.Record{election(ordersID, 2)},
			want: "end 5 behind; flaw orders-0: broker 2 was not leading it in leader epoch 1",
		},
		{name: "there is no leader", records: []record.Record{election(ordersID, protocol.NoNode)}, want: "end 5 behind; flaw orders-0: it has no leader"},
		{
			name: "an excluded topic has no leader", records: []record.Record{election(ordersID, protocol.NoNode)},
			change: func(a *attempt, _ *member) {
				a.Excluded, a.previous.Topics[0].Excluded = map[string]bool{orders.TopicID: true}, true
			}, want: "end 5 behind",
		},
		{
			name: "transactions were not held", change: func(_ *attempt, m *member) { m.released.HoldError = "too slow" },
			want: "end 9; flaw broker 2: too slow",
		},
		{
			name: "the transaction coordinator has moved", records: []record.Record{election(transactionsID, 2)},
			want: "end 9; committing []; flaw __transaction_state-0: broker 2 was not leading it in leader epoch 1",
		},
		{name: "both brokers list producers", change: func(_ *attempt, m *member) { m.released.Committing = []int64{3} }, want: "end 9; committing [3 7]"},
		{
			name: "the log has lost records", change: func(_ *attempt, m *member) { m.written.Results[0].LostRecords = true },
			want: "end 9; holds 1000 for orders, vanished false",
		},
		{name: "the topic is gone", records: []record.Record{&record.RemoveTopic{TopicID: ordersID}}, want: "no orders; holds 1000 for orders, vanished true"},
		{
			name: "an excluded topic is gone", records: []record.Record{&record.RemoveTopic{TopicID: ordersID}},
			change: func(a *attempt, _ *member) { a.previous.Topics[0].Excluded = true }, want: "no orders",
		},
		{
			name: "an earlier hold stays", change: func(a *attempt, _ *member) { a.previous.Holds = []point.Hold{{PointMs: 500, Topic: "old"}} },
			want: "end 9; holds 500 for old, vanished false",
		},
		{
			name: "a restore is loading the topic", change: func(a *attempt, _ *member) { a.previous.Topics = nil },
			records: []record.Record{&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "orders", Name: metadata.OriginConfig, Value: &loading}},
			want:    "no orders",
		},
		{name: "a copy is running", change: func(_ *attempt, m *member) { m.written.SettledMs = 1500 }, want: "end 9; settled 1500"},
		{name: "a copy is from before the settled time", change: func(_ *attempt, m *member) { m.written.SettledMs = 700 }, want: "end 9; settled 1000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := flawlessAttempt(t)
			replay(t, a, c.records...)
			if c.change != nil {
				c.change(a, a.members[1])
			}
			p := a.assemble()
			if got := summary(p); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			wantID, wantAtomicMs := point.ID{TimeMs: 2000, PreviousMs: 1000, Broker: 1, Atomic: true}, int64(2000)
			if strings.Contains(c.want, "flaw") {
				wantID.Atomic, wantAtomicMs = false, 1000
			}
			if p.ID != wantID || p.AtomicMs != wantAtomicMs {
				t.Errorf("got the ID %v and the atomic time %d, want %v and %d", p.ID, p.AtomicMs, wantID, wantAtomicMs)
			}
		})
	}
}
