package console

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

func TestNodeHasOneState(t *testing.T) {
	now := time.Now()
	lagging := func(node int32) admin.Problem { return problem.New(problem.VoterLagging, "").OnNode(node) }
	h := &admin.Health{
		Brokers: []admin.Broker{{ID: 1}, {ID: 2, Fenced: true}, {ID: 3, Fenced: true}, {ID: 4}}, Unreachable: []int32{4},
		Quorum:  &admin.Quorum{Leader: 1, Voters: []admin.QuorumReplica{{Node: 1}, {Node: 2}, {Node: 4}, {Node: 5}, {Node: 6, LastFetchMs: now.UnixMilli()}}},
		Details: []admin.Problem{problem.New(problem.BrokerFenced, "").OnNode(3), lagging(4), lagging(5), lagging(6)},
	}
	states := statesOf(h, now)
	if want := (nodeStates{2: "down", 3: "fenced", 4: "unreachable", 5: "down", 6: "lagging"}); !maps.Equal(states, want) {
		t.Errorf("got %v, want %v", states, want)
	}
	expectWords(t, brokersCard(h, states, nil), "1 up", "2 down")
	expectWords(t, quorumCard(h.Quorum, states), "1 leader", "2 down", "!follower")
}

func TestTopicsWithOneCauseShareARow(t *testing.T) {
	h := &admin.Health{
		Offline: []string{"__consumer_offsets-0", "b-1-7"}, UnderReplicated: []string{"a-0", "a-1", "a-2"},
		MissingBrokers: map[string][]int32{"__consumer_offsets-0": {3}, "b-1-7": {3}, "a-0": {3, 2}, "a-1": {3}, "a-2": {2, 3}},
	}
	for i := range 14 {
		name := fmt.Sprintf("t%02d-0", i)
		h.UnderReplicated, h.MissingBrokers[name] = append(h.UnderReplicated, name), []int32{3}
	}
	expectWords(t, impairedCard(query{url.Values{}}, h, nodeStates{3: "down"}),
		"offline Broker 3 is down 2 b-1 (1) __consumer_offsets (1) Explain under-replicated Broker 2 is out of sync Broker 3 is down 2 a (2)",
		"Broker 3 is down 15 a (1) t00 (1)", "t10 (1) and 3 more")
	if rows := impairments(h); len(rows) != 3 || rows[0].example != "b-1/7" {
		t.Errorf("%d rows, and the first explains %s", len(rows), rows[0].example)
	}
}

func TestTrafficLeavesOutInternalAndUnknownPartitions(t *testing.T) {
	r, v := &rates{}, New(Config{}).anyone
	var history []sample
	for i := range int64(maxSamples + 5) {
		end := func(topic string, partition int32, offset int64) admin.PartitionEnd {
			return admin.PartitionEnd{TopicPartition: protocol.TopicPartition{Topic: topic, Partition: partition}, HighWatermark: offset}
		}
		r = r.next(time.Unix(i, 0), []admin.PartitionEnd{end("__consumer_offsets", 0, 900*i), end("a", 0, 20*i), end("a", 1, -1), end("b", 0, 30*i)}, nil)
		r.addTo(v.trends)
		history = v.trends.look(clusterRate, "")
		if i == 0 && (r.traffic().recordsText() != "–" || len(history) > 0) {
			t.Errorf("one sample gives the traffic %v and the history %v", r.traffic(), history)
		}
	}
	if r.traffic().records != 50 || len(history) != maxSamples || history[0].value != 50 {
		t.Errorf("the traffic is %v, with %d samples from %v on", r.traffic(), len(history), history[0])
	}
	expectWords(t, v.trafficCard(r), "b 30 – a 20", "!__consumer_offsets", "!partitions by name")
	r.unsampled = 7
	expectWords(t, v.trafficCard(r), "the last 7 partitions by name")
}

func TestTotalLagSaysWhatIsUnknown(t *testing.T) {
	groups := []*admin.Group{{Lag: 3}, {Lag: 4}}
	expectWords(t, summarize(groups, true).text(), "7", "!at least")
	expectWords(t, summarize(groups, false).text(), "at least 7")
	expectWords(t, summarize(nil, false).text(), "–", "!0")
}

func TestFullestDiskGoesByShare(t *testing.T) {
	dirs := []admin.LogDir{{Broker: 1, TotalBytes: 1000, FreeBytes: 250}, {Broker: 2, TotalBytes: 10, FreeBytes: 5}, {Broker: 3, TotalBytes: -1, FreeBytes: -1}}
	expectWords(t, diskTiles(dirs), "75% on broker 1")
	expectWords(t, diskTiles(nil), "Size on disk – Fullest disk –")
}

func TestHangingTransactionHasAdvice(t *testing.T) {
	hanging := admin.Transaction{State: admin.TransactionHanging, TimeoutMs: -1, Partitions: []admin.TransactionPartition{{Topic: "orders", StartOffset: 7, HeldRecords: 3}}}
	expectWords(t, transactionsCard(query{url.Values{}}, &admin.TransactionReport{Transactions: []admin.Transaction{hanging}}),
		"Abort it as", "unknown Hanging", "orders-0 from offset 7, 3 held back")
	expectWords(t, transactionsCard(query{url.Values{}}, &admin.TransactionReport{Problems: []string{"broker 2 is down"}}), "the list is incomplete")
}

func TestTeamSeesTheHealthWhileTopicsAndGroupsTimeOut(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // it never accepts a connection
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	cluster, err := admin.New(admin.Config{Servers: []string{frozen.Addr().String()}, Timeout: time.Minute, Wait: true})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	v, began := New(Config{Cluster: cluster}).anyone, time.Now()
	page := v.teamOverview(t.Context(), query{url.Values{}}, &admin.Health{Problems: []string{"broker 2 is down"}})
	if took := time.Since(began); took >= 2*unsampledRowsTimeout {
		t.Errorf("the page took %v", took)
	}
	expectWords(t, page, "Not healthy", "broker 2 is down", "The lag is unknown")
}
