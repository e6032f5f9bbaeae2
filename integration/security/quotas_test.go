//go:build integration

package security

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

func TestProducerIsAnsweredAtOnceAndThenMuted(t *testing.T) {
	t.Parallel()
	w := startQuotaCluster(t, 1)
	w.CreateOn("t", []int32{1})
	w.set("user", "producer_byte_rate=1000")
	w.set("user=bob", "producer_byte_rate=100000")

	// A response that waited for its throttle time would exceed the test's patience.
	throttle := w.dial("alice", "a").produce(9, "t", 500_000)
	check.Equal(w.T, "the default user's throttle time is about 499 s", throttle > 400*time.Second && throttle < 500*time.Second, true)
	check.Equal(w.T, "a small request of the user waits for the quota window", w.dial("alice", "b").produce(3, "t", 1), 11*time.Second)
	check.Equal(w.T, "a large request of the user waits for the whole debt", w.dial("alice", "c").produce(3, "t", 250_000) > 400*time.Second, true)
	check.Equal(w.T, "another user", w.dial("admin", "a").produce(9, "t", 1), 0)

	for _, version := range []int16{3, 12} {
		c, sent := w.dial("bob", ""), time.Now()
		c.produce(version, "t", 150_000)
		c.produce(version, "t", 1)
		check.Equal(w.T, "a client that ignores the throttle time is held", time.Since(sent) >= 500*time.Millisecond, true)
	}
	series, _ := w.Nodes[0].Metrics()
	check.Equal(w.T, "rate metric", series[`kafka_server_produce_byte_rate{client_id="",user="alice"}`] > 0, true)
	check.Equal(w.T, "throttle metric", series[`klamm_quota_throttled_total{quota="producer_byte_rate"}`] >= 2, true)

	w.set("user", "producer_byte_rate")
	check.Equal(w.T, "after the quota is removed", w.dial("alice", "a").produce(9, "t", 500_000), 0)
}

func TestThrottledFetchKeepsItsSession(t *testing.T) {
	t.Parallel()
	w := startQuotaCluster(t, 1)
	w.CreateOn("t", []int32{1})
	open := fetchRequest("t", 0)
	open.SessionEpoch = 0
	opened, _ := askThrottled[*kmsg.FetchResponse](w.dial("alice", ""), open)
	incremental := func(epoch int32) (*kmsg.FetchResponse, time.Duration) {
		req := fetchRequest("t")
		req.SessionID, req.SessionEpoch = opened.SessionID, epoch
		return askThrottled[*kmsg.FetchResponse](w.dial("alice", ""), req)
	}
	producer := w.dial("admin", "")
	for range 3 {
		producer.produce(9, "t", 200_000)
	}
	w.set("user=alice", "consumer_byte_rate=1000")

	resp, throttle := askThrottled[*kmsg.FetchResponse](w.dial("alice", ""), fetchRequest("t", 0))
	check.Equal(w.T, "one batch exceeds the allowance", recordBytes(resp)/200_000, 1)
	check.Equal(w.T, "the longest throttle time of a fetch", throttle, 5*time.Second)
	resp, throttle = askThrottled[*kmsg.FetchResponse](w.dial("alice", ""), open)
	check.Equal(w.T, "full fetch in debt", fmt.Sprint(resp.ErrorCode, resp.SessionID, len(resp.Topics), throttle > 0), "0 0 0 true")
	resp, throttle = incremental(1)
	check.Equal(w.T, "incremental fetch in debt", fmt.Sprint(resp.ErrorCode, resp.SessionID, len(resp.Topics), throttle > 0), fmt.Sprint(0, opened.SessionID, 0, true))

	w.set("user=alice", "consumer_byte_rate")
	resp, throttle = incremental(2)
	check.Equal(w.T, "the session goes on", fmt.Sprint(resp.ErrorCode, recordBytes(resp)/200_000, throttle), "0 3 0s")
}

func TestNodesAreExemptButNotThoseWhoClaimToBe(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, nodelog.DeniedNodeRequest)
	w := startQuotaCluster(t, 3, harness.Authorizer...)
	w.set("user=admin", "producer_byte_rate=1e9", "consumer_byte_rate=1e9", "request_percentage=1000")
	w.set("user", "producer_byte_rate=1", "consumer_byte_rate=1", "request_percentage=0.000001")
	w.CreateOn("t", []int32{1, 2, 3})
	w.settle()
	producer := w.dial("admin", "")
	for range 3 {
		producer.produce(9, "t", 500_000)
	}
	w.AwaitISR("t", 1, 2, 3)
	for _, n := range w.Nodes {
		series, _ := n.Metrics()
		check.Equal(w.T, "throttled replica fetches", series[`klamm_quota_throttled_total{quota="consumer_byte_rate"}`], 0)
	}
	impostor := fetchRequest("t", 0)
	impostor.ReplicaID = 2
	resp, throttle := askThrottled[*kmsg.FetchResponse](w.dial("alice", ""), impostor)
	check.Equal(w.T, "a replica id without ClusterAction", fmt.Sprint(recordBytes(resp), throttle), "0 1s")
}

func TestRequestQuotaIsReportedInEveryResponse(t *testing.T) {
	t.Parallel()
	w := startQuotaCluster(t, 1)
	served, _ := askThrottled[*kmsg.ApiVersionsResponse](w.dial("alice", ""), &kmsg.ApiVersionsRequest{Version: 2})
	conns := make([]*quotaConn, len(served.ApiKeys)) // one each, since every request mutes its connection
	for i := range conns {
		conns[i] = w.dial("alice", "slow")
	}
	w.set("client-id=slow", "request_percentage=0.000001")
	checked := 0
	for i, api := range served.ApiKeys {
		req := kmsg.RequestForKey(api.ApiKey)
		if _, ok := req.ResponseKind().(kmsg.ThrottleResponse); !ok {
			continue
		}
		req.SetVersion(api.MaxVersion)
		switch req := req.(type) {
		case *kmsg.ProduceRequest:
			req.Acks = 1
		case *kmsg.DescribeACLsRequest:
			req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1 // any
		case *kmsg.AddPartitionsToTxnRequest:
			req.Version = 3 // later versions are for brokers, which have no quota
		case *kmsg.UnregisterBrokerRequest:
			req.BrokerID = 99
		}
		// The wait for the controller may use up the throttle time.
		w.Await(kmsg.NameForKey(api.ApiKey)+" reports a throttle time", func() bool {
			_, throttle := askThrottled[kmsg.ThrottleResponse](conns[i], req)
			return throttle > 0 && throttle <= time.Second
		})
		checked++
	}
	check.Equal(w.T, "APIs were checked", checked > 30, true)
}

// create returns the topics' error codes and whether the client was throttled.
func (c *quotaConn) create(version int16, partitions int32, topics ...string) string {
	c.w.T.Helper()
	req := &kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: 60_000}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1})
	}
	resp, throttle := askThrottled[*kmsg.CreateTopicsResponse](c, req)
	codes := map[string]int16{}
	for _, t := range resp.Topics {
		codes[t.Topic] = t.ErrorCode
	}
	return fmt.Sprint(codes, throttle > 0)
}

func TestMutationsThroughBrokersAndAtTheController(t *testing.T) {
	t.Parallel()
	const exceeded = int16(protocol.ErrThrottlingQuotaExceeded) // 89
	w := startQuotaCluster(t, 1)
	w.set("user=alice", "controller_mutation_rate=0.001")
	alice := func() *quotaConn { return w.dial("alice", "") }
	check.Equal(w.T, "the first topic overdraws the quota", alice().create(7, 2, "a"), "map[a:0] false")
	check.Equal(w.T, "in debt", alice().create(7, 1, "a", "b"), "map[a:36 b:89] true")
	check.Equal(w.T, "an old version", alice().create(5, 1, "c"), "map[c:0] true")
	check.Equal(w.T, "another user", w.dial("bob", "").create(7, 3, "d", "e"), "map[d:0 e:0] false")

	grown, throttle := askThrottled[*kmsg.CreatePartitionsResponse](alice(), &kmsg.CreatePartitionsRequest{
		Version: 3, TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: 3}},
	})
	check.Equal(w.T, "CreatePartitions", fmt.Sprint(grown.Topics[0].ErrorCode, throttle > 0), fmt.Sprint(exceeded, true))
	deleted, throttle := askThrottled[*kmsg.DeleteTopicsResponse](alice(), &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: []string{"a"}})
	check.Equal(w.T, "DeleteTopics", fmt.Sprint(deleted.Topics[0].ErrorCode, throttle > 0), fmt.Sprint(exceeded, true))
	check.Equal(w.T, "partitions after the refusals", len(w.Partitions("a")), 2)

	direct, err := w.dialAt(w.Nodes[0].Controller, "alice", "")
	check.NoError(t, err)
	check.Equal(w.T, "at the controller", direct.create(7, 1, "f"), "map[f:89] true")
}

func TestConnectionRate(t *testing.T) {
	t.Parallel()
	w := startQuotaCluster(t, 1, "quota.window.num=2")
	admin := w.dial("admin", "")
	w.set("ip", "connection_creation_rate=1")
	// Logins in parallel, because one after the other would each wait for their turn.
	const attempts = 30
	results, began := make(chan error), time.Now()
	for range attempts {
		go func() {
			_, err := w.dialAt(w.Nodes[0].Address, "alice", "")
			results <- err
		}()
	}
	accepted := 0
	for range attempts {
		if <-results == nil {
			accepted++
		}
	}
	if most := 3 + int(time.Since(began).Seconds()); accepted == 0 || accepted > most {
		t.Errorf("%d connections were accepted, want 1 to %d", accepted, most)
	}
	w.Logged(w.Nodes[0], "connection_creation_rate quota")
	_, throttle := askThrottled[*kmsg.MetadataResponse](admin, &kmsg.MetadataRequest{Version: 9})
	check.Equal(w.T, "an open connection", throttle, 0)
	if _, err := w.dialAt(w.Nodes[0].Controller, "admin", ""); err != nil {
		t.Errorf("the controller listener: %v", err)
	}
}

func TestQuotaOfKafkaConfigsSlowsLibrdkafka(t *testing.T) {
	t.Parallel()
	const rate, records = 100_000, 300
	w := startQuotaCluster(t, 1)
	w.CreateOn("t", []int32{1})
	clustertest.Tool(w.T, "configs", "--bootstrap-server", w.Nodes[0].Address, "--command-config", w.security.CommandConfig("admin", harness.Password("admin")),
		"--alter", "--entity-type", "users", "--entity-name", "alice", "--entity-type", "clients", "--entity-default",
		"--add-config", fmt.Sprintf("producer_byte_rate=%d,consumer_byte_rate=%[1]d", rate))
	w.settle()
	kcat := func(input string, args ...string) string {
		cmd := exec.CommandContext(w.Within(), harness.Need(t, "kcat", "apt-get install kcat"), append(args, "-b", w.Nodes[0].Address, "-t", "t", "-X", "security.protocol=SASL_PLAINTEXT",
			"-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=alice", "-X", "sasl.password="+harness.Password("alice"))...)
		cmd.Stdin = strings.NewReader(input)
		began := time.Now()
		out, err := cmd.Output()
		// Three seconds' worth, less the burst and the last response.
		if took := time.Since(began); err != nil || took < 800*time.Millisecond {
			t.Errorf("kcat %v took %v: %v", args, took, err)
		}
		return string(out)
	}
	var lines strings.Builder
	for i := range records {
		fmt.Fprintf(&lines, "%01000d\n", i)
	}
	kcat(lines.String(), "-P", "-X", "batch.num.messages=10")
	check.Equal(w.T, "all records arrive in order", kcat("", "-C", "-c", strconv.Itoa(records)) == lines.String(), true)
}
