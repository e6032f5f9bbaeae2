//go:build integration

package operations

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// manualClient produces to the partitions that the records name.
func (s shell) manualClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	check.NoError(s.T, err)
	s.T.Cleanup(client.Close)
	return client
}

// contents returns a topic's records as another client reads them, sorted.
func (s shell) contents(topic string, count int) (all []string) {
	for client, ctx := s.manualClient(kgo.ConsumeTopics(topic)), s.Within(); len(all) < count && ctx.Err() == nil; {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			all = append(all, fmt.Sprintf("%d %d %d %#v %#v %#v", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
		})
	}
	slices.Sort(all)
	return all
}

func TestTopicIsCopiedThroughAPipe(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create from to -p 3 -c retention.ms=-1")
	records := []*kgo.Record{
		{Partition: 2, Key: []byte("\x00\xff\n"), Value: []byte("<\u2028\x1b\u202e>"), Timestamp: time.UnixMilli(1_000_000_000_123)},
		{Partition: 2, Key: []byte("gone"), Headers: []kgo.RecordHeader{{Key: "h"}, {Key: "h", Value: []byte{}}, {Key: "", Value: []byte("\xfe")}}},
		{Partition: 1, Key: []byte{}, Value: []byte{}},
		{Partition: 0, Value: []byte("no key"), Timestamp: time.UnixMilli(0)},
	}
	for _, r := range records {
		r.Topic = "from"
	}
	check.NoError(t, s.manualClient().ProduceSync(s.Within(), records...).FirstErr())
	lines := s.expect(0, "topic consume from -e --json")
	s.typing("\ufeff"+strings.ReplaceAll(lines, "\n", "\r\n")+"\r\n").expect(0, "topic produce to --input json", "produced 4 record(s)")
	if got, want := s.contents("to", 4), s.contents("from", 4); !slices.Equal(got, want) {
		t.Errorf("the copy has\n%s\ninstead of\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	s.expect(0, "topic create narrow -p 1")
	s.typing(lines).expect(1, "topic produce narrow --input json", "record 2: it is of partition 1, but the topic has only 1")
	s.typing(lines).expect(0, "topic produce narrow --input json --repartition")
	s.typing(lines).expect(0, "topic produce narrow", "pass --input json")
	s.typing("a\n").expect(1, "topic produce narrow-0", "for the partition, write narrow/0")
	s.expect(0, "topic create compacted -c cleanup.policy=compact")
	s.typing("a\n").expect(1, "topic produce compacted", "record 1: INVALID_RECORD: it has no key")
}

func TestTopicIsCopiedFromKcat(t *testing.T) {
	kcat, s := harness.Need(t, "kcat", "apt-get install kcat"), startNode(t)
	s.expect(0, "topic create from to -p 1")
	check.NoError(t, s.manualClient().ProduceSync(s.Within(),
		&kgo.Record{Topic: "from", Key: []byte("gone"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("b")}, {Key: "a"}}},
		&kgo.Record{Topic: "from", Value: []byte("\x00\xff\n\"é")}).FirstErr())
	lines := check.Output(t, "", kcat, "-b", s.Bootstrap()[0], "-C", "-t", "from", "-e", "-q", "-J")
	s.typing(lines).expect(0, "topic produce to --input json", "produced 2 record(s)")
	check.Equal(t, "the copy", fmt.Sprint(s.contents("to", 2)), fmt.Sprint(s.contents("from", 2)))
}

func TestFormattedJSONIsSentAsOneRecord(t *testing.T) {
	const document = "{\n  \"id\": 1\n}\n"
	s := startNode(t)
	s.expect(0, "topic create t")
	s.typing(document).expect(0, "topic produce t --file -", "produced 1 record(s)")
	s.prints("topic consume t -e --format %v", document)
	s.typing(document+";"+document).expect(0, "topic produce t -D ;", "produced 2 record(s)")
	s.typing(document).expect(0, "topic produce t", "line 1 is only {", "--file -", "produced 3 record(s)")
	s.expect(2, "topic produce t --file - --file missing.json", "missing.json")
	s.expect(2, "topic produce t --value-schema 1", "needs --schema-registry")
}

func TestBatchThatIsTooLargeToHoldIsConsumedInPieces(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 1")
	client := s.manualClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(64<<20), kgo.ManualFlushing())
	for _, sizes := range [][]int{{1}, slices.Repeat([]int{2 << 20}, 10), {1}} {
		for _, size := range sizes {
			client.Produce(s.Within(), &kgo.Record{Topic: "t", Value: make([]byte, size)}, nil)
		}
		check.NoError(t, client.Flush(s.Within()))
	}
	const consume = `topic consume t --format %o\n `
	s.prints(consume+"-e", numbers(0, 11))
	s.prints(consume+"-n 12", numbers(0, 11))
	s.prints(consume+"-f 4 -n 8", numbers(4, 11))
	s.prints(consume+"-g g -n 5", numbers(0, 4))
	s.prints(consume+"-g g -n 7", numbers(5, 11))
	s.expect(1, consume+"-f 10 -e --max-record-size 1MiB", "offset 10 of t-0: only the beginning", "1 record(s) were truncated")

	// A record that a group cannot hold stays available.
	s.expect(1, consume+"-g small -n 12 --max-record-size 1MiB", "offset 1 of t-0", "is not committed", "reset-offsets small --topic t/0 --to 2")
	s.prints(consume+"-g small -n 2", numbers(1, 2))
	s.expect(0, "group reset-offsets small --topic t/0 --to 4 --yes")
	s.expect(0, "config set groups/jobs share.auto.offset.reset=earliest")
	s.expect(1, consume+"--share-group jobs -n 12 --max-record-size 1MiB", "offset 1 of t-0", "was released")
	s.prints(consume+"--share-group jobs -n 11", numbers(1, 11))
}

// fillCompressed produces zeros to three partitions. A batch holds up to batchBytes of them.
func (s shell) fillCompressed(topic string, count, size int, batchBytes int32) {
	client := s.manualClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(batchBytes), kgo.ManualFlushing())
	value := make([]byte, size)
	for i := range count {
		client.Produce(s.Within(), &kgo.Record{Topic: topic, Partition: int32(i % 3), Value: value}, nil)
	}
	check.NoError(s.T, client.Flush(s.Within()))
}

func TestEveryPartitionOfACompressedTopicIsConsumed(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 3")
	s.expect(0, "config set groups/jobs share.auto.offset.reset=earliest")
	s.fillCompressed("t", 300, 300_000, 1<<20)
	s.fillCompressed("t", 60, 1<<20, 30<<20) // one batch of each partition is read in pieces
	s.fillCompressed("t", 30, 300_000, 1<<20)
	for _, group := range []string{"", " -g g", " --share-group jobs"} {
		lines := strings.Fields(s.expect(0, `topic consume t -n 390 --format %p/%o:%V\n`+group))
		slices.Sort(lines)
		check.Equal(t, "the distinct records with"+group, len(slices.Compact(lines)), 390)
		whole := slices.DeleteFunc(lines, func(line string) bool { return !strings.HasSuffix(line, ":300000") })
		check.Equal(t, "the smaller records with"+group, len(whole), 330)
	}
}

func TestCompressedTopicIsConsumedWhileAMemberJoins(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 3")
	s.fillCompressed("t", 150, 300_000, 1<<20)
	s.fillCompressed("t", 60, 1<<20, 30<<20)
	s.fillCompressed("t", 150, 300_000, 1<<20)
	c, err := admin.New(admin.Config{Servers: s.Bootstrap(), ReadLimit: 32 << 20})
	check.NoError(t, err)
	defer c.Close()
	ctx, stop := context.WithCancel(s.Within())
	defer stop()
	var mu sync.Mutex
	var members sync.WaitGroup
	seen, started, joined := make(map[[2]int64]bool), make(chan struct{}), make(chan struct{})
	consume := func(first func()) {
		first = sync.OnceFunc(first)
		err := c.Consume(ctx, admin.Selection{Topic: "t"}, "g", func(records []admin.Record) error {
			first()
			mu.Lock()
			defer mu.Unlock()
			for _, r := range records {
				seen[[2]int64{int64(r.Partition), r.Offset}] = true
			}
			if len(seen) == 360 {
				stop()
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
	await := func(event chan struct{}) {
		select {
		case <-event:
		case <-ctx.Done():
		}
	}
	// The first member loses a partition while it holds records and has fetched more.
	members.Go(func() { consume(func() { close(started); await(joined) }) })
	await(started)
	members.Go(func() { consume(func() { close(joined) }) })
	members.Wait()
	check.Equal(t, "the distinct records", len(seen), 360)
}

func TestRecordsAreFilteredAndFormatted(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create a b -p 2")
	s.typing("k1\t1\nk2\t2\nk1\t3\n").expect(0, `topic produce a/1 -K \t`)
	s.typing("k1\t4\n").expect(0, `topic produce b/0 -K \t -H source=eu`)
	for options, want := range map[string]string{
		"b topics/a -e --filter key=k1": "1\n3\n4\n", "a b -n 1 --filter header:source": "4\n", "a-1 b/1 -f 1 --until 2": "2\n", "a --until -1 --filter k1": "1\n",
		`b -e --format %t/%p/%o:%k{hex}:%h{%k=%v}\n`: "b/0/0:6b31:source=eu\n", "a -g g -n 1 --filter value=2": "2\n",
	} {
		s.prints("topic consume "+options, want)
	}
	s.prints("topic consume a -g g -n 1", "3\n")
	s.expect(1, "topic consume a -e -f 1798306800000", "for that timestamp, write 2026-12-26T17:40:00Z")
	for _, command := range []string{"topic consume a -e -f", "topic consume a -u", "topic delete-records a -y --before", "group reset-offsets g -t a -y --to"} {
		s.expect(1, command+" 1798306800", "for that timestamp, write 2026-12-26T17:40:00Z")
	}
	s.expect(2, "topic consume a --format %x", "%x is not supported")
	s.expect(2, "topic consume a --decode", "needs --schema-registry")
}

func TestSearchComparesFieldsAndFailsIfItMayHaveMissedARecord(t *testing.T) {
	const small, large = `{"total":99}` + "\n", `{"total": 101}` + "\n"
	s := startNode(t)
	s.expect(0, "topic create t -p 1")
	s.typing(small+large).expect(0, "topic produce t")
	s.prints("topic consume t -e --where value.total>100", large)
	s.prints("topic consume t -n 1 --where value.total>1 --where value.total!=99", large)
	s.expect(0, "topic consume t -e --filter total>100", "--where 'value.total>100'")
	s.expect(0, "topic consume t -e --where value.totl>100", "missing or null in every record")
	s.expect(2, "topic consume t -e --where total>100", "expected a field")

	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(`{"schema":"\"string\""}`))
	}))
	defer registry.Close()
	s.typing("\x00\x00\x00\x00\x01\x80").expect(0, "topic produce t --file -")
	s.expect(1, "topic consume t -e --where value.total>100", large, "pass --schema-registry", "incomplete: 1 record(s)")
	decoding := "topic consume t -e --schema-registry " + registry.URL
	s.expect(1, decoding+" --filter 101", large, "the first is offset 2 of t-0")
	s.expect(0, decoding+" --filter key=k")
	s.expect(0, decoding, "undecoded")
}

func TestConsumerLeavesItsGroupWhenItsPipeCloses(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.typing(strings.Repeat(strings.Repeat("x", 1000)+"\n", 500)).expect(0, "topic produce t")
	check.Output(t, "", "sh", "-c", `"$0" topic consume t -g g -b "$1" | head -1`, harness.Binary(t), s.Bootstrap()[0])
	s.expect(0, "group reset-offsets g --to start -t t --yes")
}

func TestShareConsumerAcceptsOnlyWhatItPrints(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.expect(0, "config set groups/workers share.auto.offset.reset=earliest")
	s.typing(numbers(1, 5)).expect(0, "topic produce t")
	s.prints("topic consume t --share-group workers -n 2", numbers(1, 2))
	s.prints("topic consume t --share-group workers -n 3", numbers(3, 5))
	accepted := `"startOffset":5`
	if os.Getenv("KLAMM_NODE") == "kafka" { // it writes the new start offset only with its next update
		accepted = `{"first":2,"last":4,"state":2,`
	}
	s.await(0, "topic consume __share_group_state -e --decode -K =", `"groupId":"workers"`, accepted)

	producer := txntest.Start(s.World, "payments", txntest.V2)
	producer.Send("t", 0, "6")
	s.await(0, "topic consume __transaction_state -e --decode --json", `"decodedKey":{"type":"0","data":{"transactionalId":"payments"}}`, `"transactionStatus":"Ongoing"`, `["t-0"]`)
}

func TestNewGroupCommitsWithinAFirstBatchThatIsReadInPieces(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 3")
	s.fillCompressed("t", 60, 1<<20, 30<<20)
	var printed []string
	for range 3 {
		printed = append(printed, strings.Fields(s.expect(0, `topic consume t -g g -n 2 --format %p/%o\n`))...)
	}
	slices.Sort(printed)
	check.Equal(t, "the distinct records of three runs", len(slices.Compact(printed)), 6)
}

func TestShareConsumerReadsABatchOfManySmallRecords(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 1")
	s.expect(0, "config set groups/jobs share.auto.offset.reset=earliest")
	client := s.manualClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(30<<20), kgo.ManualFlushing(), kgo.MaxBufferedRecords(200_000))
	for i := range 200_000 {
		client.Produce(s.Within(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, i+1)}, nil)
	}
	check.NoError(t, client.Flush(s.Within()))
	s.prints("topic consume t --share-group jobs -n 3", numbers(1, 3))
}
