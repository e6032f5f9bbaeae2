//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
)

func TestTopicLifecycle(t *testing.T) {
	s := startNode(t, "num.partitions=2")
	s.expect(0, "topic create orders -p 3 -c retention.ms=3600000 -c cleanup.policy=compact,delete", "created topic orders: partitions 3, replication factor 1")
	s.expect(0, "topic create plain --json", `"partitions": 2`)
	s.expect(1, "topic create orders", "TOPIC_ALREADY_EXISTS")
	s.expect(1, "topic create a/b", "a name has up to 249")
	s.expect(1, "topic create wide -r 2", "INVALID_REPLICATION_FACTOR")
	s.expect(1, "topic create odd -c retention=1", "INVALID_CONFIG", "retention")
	s.expect(0, "topic list", "orders 3 1 0 0\nplain 2 1 0 0\n")
	s.expect(0, "__complete topic describe o", "orders\n:")
	s.expect(0, "__complete config describe topics/p", "topics/plain\n:")

	s.expect(1, "topic alter orders -p 4 -c segment.ms=60000", "Grow orders from 3 to 4 partitions?", "nothing was changed")
	s.expect(1, "topic alter orders -p 2 --yes", "none can be removed")
	if topic := decode[admin.Topic](s, "topic describe orders"); len(topic.Partitions) != 3 || len(topic.Configs) != 2 {
		t.Errorf("after refused changes the topic is %+v", topic)
	}
	s.typing("y\n").expect(0, "topic alter orders -p 4 -c segment.ms=60000 --unset retention.ms", "altered topic orders")
	s.await(0, "topic describe orders", "config cleanup.policy=compact,delete\nconfig segment.ms=60000 (1m)\n", "\n3 1 0 1 1 - 0 0 0 B\n")

	s.typing("n\n").expect(1, "topic delete orders", "with 4 partition(s)", "nothing was changed")
	s.expect(0, "topic delete orders --yes", "deleted topic orders")
	s.await(1, "topic describe orders", `topic "orders": UNKNOWN_TOPIC_OR_PARTITION (klamm topic list shows the topics)`)
	for _, line := range []string{"topic delete orders --yes", "topic produce orders", "topic consume orders", "config describe topics/orders"} {
		s.expect(1, line, "klamm topic list shows the topics")
	}
	if topics := decode[[]admin.TopicSummary](s, "topic list"); len(topics) != 1 {
		t.Errorf("a misspelt topic was created: %+v", topics)
	}
}

func TestRecordsKeepTheirBytes(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.typing("a=1\r\nb=\xff\x1b[2J\nc=\n=no end").expect(0, "topic produce t -K = --tombstones -H h=v -z zstd", "produced 4 record(s) to t")
	s.prints("topic consume t -e -K :", "a:1\nb:\xff\x1b[2J\nc:\n:no end\n")
	s.expect(0, "topic consume t -e --json", `"offset":0,`, `"key":"a","value":"1","headers":[{"key":"h","value":"v"}]}`,
		`"value":{"base64":"/xtbMko="}`, `"key":"c","value":null`, `"key":"","value":"no end"`)
	if got := s.Consume("t", 4); !slices.Contains(got, "\xff\x1b[2J") {
		t.Errorf("another client reads %q", got)
	}
	s.typing("\n").expect(0, "topic produce t")
	s.expect(0, "topic consume t -e -f -1 --json", `"key":null,"value":""`)

	s.typing("d=4\nfive\nf=6\n").expect(1, "topic produce t -K =", `line 2 has no key separator "="; 1 record(s) were produced`)
	s.expect(1, "topic produce t -p 1", "has no partition 1")
	large := strings.Repeat("x", 2<<20) + "\n"
	s.typing(large).expect(1, "topic produce t", "MESSAGE_TOO_LARGE")
	s.expect(0, "topic create large -c max.message.bytes=3000000")
	s.typing(large).expect(0, "topic produce large")
	if got := s.expect(0, "topic consume large -n 1"); got != large {
		t.Errorf("a record of 2 MiB came back with %d bytes", len(got))
	}
}

func TestKeysArePartitionedAsByKafka(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 7")
	s.typing("foobar:x\n").expect(0, "topic produce t -K :")
	// Kafka's murmur2 of "foobar" is -790332482.
	s.prints(fmt.Sprint("topic consume t -e -p ", (-790332482&0x7fffffff)%7), "x\n")
}

func TestConsumePositions(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	old := &kgo.Record{Topic: "t", Value: []byte("0"), Timestamp: time.Now().Add(-2 * time.Hour)}
	check.NoError(t, s.Client.ProduceSync(s.Within(), old).FirstErr())
	s.typing(numbers(1, 9)).expect(0, "topic produce t")
	for options, want := range map[string]string{
		"-e": numbers(0, 9), "-n 3": numbers(0, 2), "-e -f 7": numbers(7, 9), "-f -4 -n 2": numbers(6, 7), "-e -f -99 -n 1": "0\n",
		"-e -f 99": "", "-e -f end": "", "-e -f 1h": numbers(1, 9), "-e -f 3h -n 1": "0\n", "-e -f 2999-01-01T00:00:00Z": "",
	} {
		s.prints("topic consume t "+options, want)
	}
}

// The last records before the stable offset are aborted, and their marker lies beyond it.
func TestReadingEndsAfterAbortedRecords(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	committed, aborted, open := txntest.Start(s.World, "c", txntest.V2), txntest.Start(s.World, "a", txntest.V2), txntest.Start(s.World, "o", txntest.V2)
	committed.Send("t", 0, "committed")
	committed.Commit()
	aborted.Send("t", 0, "aborted")
	stable := open.Send("t", 0, "open")
	s.expect(0, "txn abort transactional-id:o --dry-run --yes", "Ongoing")
	s.expect(0, "txn describe transactional-ids/o", "Ongoing")
	aborted.Abort()
	s.Await("the markers", func() bool { return txntest.LastStableOffset(s.World, "t", 0) == stable })
	s.prints("topic consume t -e --read-committed", "committed\n")
	s.prints("topic consume t -e", "committed\naborted\nopen\n")
}
