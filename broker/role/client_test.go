package role

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// What clients and operators do with the node.

// ask sends a request to the broker on a new connection.
func ask[R kmsg.Response](n *node, req kmsg.Request) R {
	n.t.Helper()
	conn, err := client.Dial(n.t.Context(), brokerAddress, client.Config{Dial: n.dial})
	n.must(err)
	defer conn.Close()
	resp, err := conn.Request(n.t.Context(), req)
	n.must(err)
	return resp.(R)
}

func (n *node) mustSucceed(code int16, message *string) {
	n.t.Helper()
	if code != 0 {
		n.t.Fatal(protocol.Error(code), *cmp.Or(message, new("")))
	}
}

// topicRequest describes a topic with one partition and configs of the form key=value.
func topicRequest(name string, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return t
}

func (n *node) create(t kmsg.CreateTopicsRequestTopic) {
	n.t.Helper()
	created := ask[*kmsg.CreateTopicsResponse](n, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{t}}).Topics[0]
	n.mustSucceed(created.ErrorCode, created.ErrorMessage)
}

func (n *node) topicID(name string) protocol.UUID {
	n.t.Helper()
	topic, ok := n.image().Topic(name)
	if !ok {
		n.t.Fatalf("there is no topic %s", name)
	}
	return topic.ID
}

func (n *node) alter(r kmsg.IncrementalAlterConfigsRequestResource) {
	n.t.Helper()
	altered := ask[*kmsg.IncrementalAlterConfigsResponse](n, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).Resources[0]
	n.mustSucceed(altered.ErrorCode, altered.ErrorMessage)
}

// configure sets a dynamic config of the broker with this ID, or of all brokers for "".
func (n *node) configure(broker, key, value string) {
	n.t.Helper()
	n.alter(kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	})
}

// tryProduce writes one record of the form key=value, or a tombstone for a key alone.
func (n *node) tryProduce(topic, text string) protocol.Error {
	n.t.Helper()
	key, value, _ := strings.Cut(text, "=")
	b := batch.NewBuilder(batch.Options{})
	b.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: append([]byte(nil), value...)})
	records, err := b.Build()
	n.must(err)
	return protocol.Error(ask[*kmsg.ProduceResponse](n, &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		TopicID: n.topicID(topic), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
	}}}).Topics[0].Partitions[0].ErrorCode)
}

// produce writes each word as a batch.
func (n *node) produce(topic, records string) {
	n.t.Helper()
	for text := range strings.FieldsSeq(records) {
		n.mustSucceed(int16(n.tryProduce(topic, text)), &text)
	}
}

// consume returns all records of a topic, in the form that produce takes.
func (n *node) consume(topic string) string {
	n.t.Helper()
	var all []string
	req, want := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	want.PartitionMaxBytes, req.MaxWaitMillis, req.MinBytes = 1<<20, 500, 1
	n.await("a consumer reaches the end of "+topic, func() bool {
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: n.topicID(topic), Partitions: []kmsg.FetchRequestTopicPartition{want}}}
		p := ask[*kmsg.FetchResponse](n, req).Topics[0].Partitions[0]
		n.mustSucceed(p.ErrorCode, &topic)
		for rest := p.RecordBatches; len(rest) > 0; {
			b, after, err := batch.Next(rest)
			n.must(err)
			n.must(b.Each(func(r batch.Record) error {
				all = append(all, strings.TrimSuffix(string(r.Key)+"="+string(r.Value), "="))
				return nil
			}))
			rest, want.FetchOffset = after, b.NextOffset()
		}
		return want.FetchOffset >= p.HighWatermark
	})
	return strings.Join(all, " ")
}

func (n *node) expect(topic, want string) {
	n.t.Helper()
	if got := n.consume(topic); got != want {
		n.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// dirOf returns the log directory with a topic's partition.
func (n *node) dirOf(topic string) string {
	for _, dir := range logDirs {
		if _, err := n.fs.Stat(dir + "/" + topic + "-0"); err == nil {
			return dir
		}
	}
	return ""
}

// metric scrapes the broker, and returns the value of the first series that begins with a text, or -1.
func (n *node) metric(series string) float64 {
	n.t.Helper()
	ln, err := n.listen(n.config.Telemetry.MetricsListener)
	n.must(err)
	ctx, cancel := context.WithCancel(n.t.Context())
	served := make(chan error)
	go func() { served <- n.params.Metrics.Serve(ctx, ln) }()
	defer func() {
		cancel()
		n.must(<-served)
	}()
	scraper := http.Client{Transport: &http.Transport{DialContext: n.dial, DisableKeepAlives: true, DisableCompression: true}}
	resp, err := scraper.Get("http://" + n.config.Telemetry.MetricsListener + "/metrics")
	n.must(err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	n.must(err)
	for line := range strings.SplitSeq(string(page), "\n") {
		if strings.HasPrefix(line, series) {
			value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			n.must(err)
			return value
		}
	}
	return -1
}

func (n *node) awaitMetric(series string, want float64) {
	n.t.Helper()
	n.await(fmt.Sprintf("%s is %v", series, want), func() bool {
		time.Sleep(time.Second) // a scrape costs more than a second of an idle broker
		return n.metric(series) == want
	})
}

// problems returns the kinds that the broker reports to klamm cluster health.
func (n *node) problems() (kinds []problem.Kind) {
	n.t.Helper()
	req := kmsg.NewPtrDescribeClusterRequest()
	problem.Call.Ask(req, problem.Question{})
	report, err := problem.Call.ReadIfAny(ask[*kmsg.DescribeClusterResponse](n, req))
	n.must(err)
	for _, p := range report.Problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func (n *node) awaitProblem(kind problem.Kind, reported bool) {
	n.t.Helper()
	n.await(fmt.Sprintf("the problem %s is reported: %t", kind, reported), func() bool { return slices.Contains(n.problems(), kind) == reported })
}
