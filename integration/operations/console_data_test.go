//go:build integration

package operations

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestConsoleShowsData(t *testing.T) {
	t.Parallel()
	w := harness.Start(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0").World()
	w.CreateOn("orders", []int32{1}, []int32{1}, []int32{1}, []int32{1})
	start := time.Now().Add(-time.Hour).Truncate(time.Second).UTC()
	var records []*kgo.Record
	for i := range 120 {
		records = append(records, &kgo.Record{
			Topic: "orders", Partition: int32(i % 3), Timestamp: start.Add(time.Duration(i) * time.Second),
			Key: []byte{7: byte(i % 60)}, Value: fmt.Appendf(nil, `{"id":"order-%03d"}`, i),
		})
	}
	check.NoError(t, w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.Within(), records...).FirstErr())
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/1" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"amount\",\"type\":\"int\"}]}"}`)
	}))
	defer registry.Close()
	s := startConsole(w, "--schema-registry", registry.URL)
	s.checkSearch(start)
	checkSearchLimits(w)
	checkSearchCountsDecodedBytes(w)
	s.checkRecordPages()
	s.checkSizesAndClients()
	s.checkOpenTransaction()
}

func (s *site) checkSearch(start time.Time) {
	first := s.shows("/search?name=orders", http.StatusOK, "Offsets left: 70")
	second := s.shows("/search"+s.link(first, "Older"), http.StatusOK, "Offsets left: 20")
	third := s.shows("/search"+s.link(second, "Older"), http.StatusOK, "Nothing is left")
	found := regexp.MustCompile(`\{"id":"order-\d+`).FindAllString(textOf(first+second+third), -1)
	if slices.Reverse(found); len(found) != 120 || !slices.IsSorted(found) || len(slices.Compact(found)) != 120 {
		s.T.Errorf("the pages do not have each record once, newest first: %v", found)
	}
	s.shows("/search"+s.link(second, "Live tail"), http.StatusOK, "order-119", "Auto-refresh on")
	s.shows("/search?name=orders&q=order-01&q=value~[345]&partition=0,1", http.StatusOK, "Showing 2,", "order-013", "order-015", "Records read: 80")
	printed := url.QueryEscape(start.Add(117 * time.Second).Format("2006-01-02 15:04:05.000"))
	s.shows("/search?name=orders&until=5,541&from="+printed, http.StatusOK, "Showing 3,", "order-117")
	s.shows("/state?at="+printed, http.StatusOK, "before the first record")
	s.shows("/timeline?until=5,541", http.StatusOK, "topic orders created")
	for _, invalid := range []string{"q=key~(", "before=1", "partition=4", "until=soon", "from=5&until=2", "key=octal", strings.Repeat("q=a&", 9)} {
		s.shows("/search?name=orders&"+invalid, http.StatusBadRequest, "Invalid request", "Committed only")
	}
}

// checkSearchLimits continues searches that stop early. They must find each match once.
func checkSearchLimits(w *harness.World) {
	c, err := admin.New(admin.Config{Servers: w.Bootstrap(), Timeout: time.Minute})
	check.NoError(w.T, err)
	defer c.Close()
	filter, err := admin.ParseFilter(`7"`)
	check.NoError(w.T, err)
	for _, search := range []admin.Search{{MaxBytes: 200, MaxTime: time.Hour}, {MaxBytes: 1 << 30}} {
		search.Selection = admin.Selection{Topic: "orders", Limit: 2, Filters: []admin.Filter{filter}}
		var found []string
		stopped := false
		for remaining := int64(120); remaining > 0; {
			result, err := c.Search(w.Within(), search)
			check.NoError(w.T, err)
			if result.Remaining >= remaining {
				w.T.Fatalf("the search did not advance: %+v", result)
			}
			for _, r := range result.Records {
				found = append(found, string(r.Value))
			}
			search.Before, remaining, stopped = result.Before, result.Remaining, stopped || result.Stopped
		}
		if slices.Sort(found); !stopped || len(found) != 12 || len(slices.Compact(found)) != 12 {
			w.T.Errorf("with %d bytes and %v: stopped %t, found %v", search.MaxBytes, search.MaxTime, stopped, found)
		}
	}
}

// inflatingDecoder decodes every value to 1 MiB of JSON.
type inflatingDecoder struct{}

func (inflatingDecoder) Decode(_ context.Context, r *admin.Record) error {
	r.DecodedValue = []byte(strings.Repeat("1", 1<<20))
	return nil
}

func checkSearchCountsDecodedBytes(w *harness.World) {
	c, err := admin.New(admin.Config{Servers: w.Bootstrap(), Timeout: time.Minute})
	check.NoError(w.T, err)
	defer c.Close()
	selection := admin.Selection{Topic: "orders", Partitions: []int32{0}, Limit: 50, Decoder: inflatingDecoder{}}
	result, err := c.Search(w.Within(), admin.Search{Selection: selection, MaxBytes: 3 << 20, MaxTime: time.Hour})
	check.NoError(w.T, err)
	if !result.Stopped || len(result.Records) != 3 || result.Remaining != 37 {
		w.T.Errorf("a search of 3 MiB: stopped %t, found %d records, left %d; want true, 3, 37", result.Stopped, len(result.Records), result.Remaining)
	}
}

func (s *site) checkRecordPages() {
	list := s.shows("/search?name=orders&q=order-042", http.StatusOK, "hex 000000000000002a")
	record := s.shows(s.link(list, "Open")+"&key=integer", http.StatusOK, "Partition 0 · Offset 14", "int64 42", `{ "id": "order-042" }`)
	s.shows(s.link(record, "Records with this key"), http.StatusOK, "Showing 2,", "order-102")
	if _, key := s.get(s.link(record, "Download")); key != string([]byte{7: 42}) {
		s.T.Errorf("the downloaded key is %q", key)
	}
	s.shows("/record?name=orders&partition=0&offset=5,541", http.StatusNotFound, "has no offset 5541")

	s.CreateOn("payments", []int32{1})
	s.Produce("payments", "\x00\x00\x00\x00\x01\x54", strings.Repeat("long", 2000)+"-end", "\x00\x00\x00\x00\x01\x80")
	s.shows("/search?name=payments&q=amount", http.StatusOK, `decoded {"amount":42}`, "1 of the records could not be decoded")
	s.shows("/records?name=payments&value=hex", http.StatusOK, "000000000154", `!{"amount":42}`)
	s.shows("/record?name=payments&partition=0&offset=1", http.StatusOK, "long-end", "!shortened")

	s.Produce("payments", "\x00\x00\x00\x00\x02\x54") // the registry refuses this schema
	s.shows("/records?name=payments", http.StatusOK, "not decoded hex 000000000254")
	s.shows("/search?name=payments", http.StatusOK, "not decoded hex 000000000254")
	s.shows("/search?name=payments&q=amount", http.StatusBadGateway, "registry")
	s.shows("/search?name=payments&q=-end&raw=1", http.StatusOK, "Showing 1,")
}

func (s *site) checkSizesAndClients() {
	s.Commit("billing", "orders", 30)
	s.Commit("billing", "payments", 0)
	s.shows("/group?id=billing", http.StatusOK, "at least 14 2 partitions have no offset")
	s.shows("/topic?name=orders&view=groups", http.StatusOK, "billing classic Empty 0 1 at least 10 2 partitions have no offset")
	s.shows("/topic?name=__consumer_offsets&view=groups", http.StatusOK, "!billing")
	s.shows("/search?name=__consumer_offsets&q=payments", http.StatusOK, `"group":"billing"`)
	s.awaitText("/topic?name=orders", "KiB Records/s 0 Growth 0 B/s Retention Deleted after 7 days")
	s.shows("/topic?name=orders&view=configs&q=cleanup", http.StatusOK, "cleanup.policy delete default")
	s.shows(s.link(s.shows("/brokers", http.StatusOK, "free of"), "Broker 1"), http.StatusOK, "Replicas 6 Leaders 6", "online 6", "orders-3 leader")
	s.shows("/broker?id=1&view=configs&q=node.id", http.StatusOK, "node.id 1 static broker")
	s.shows("/broker?id=7", http.StatusNotFound, "not registered")
	s.shows("/acls", http.StatusOK, "no authorizer")
}

func (s *site) checkOpenTransaction() {
	producer := s.NewClient(kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check.NoError(s.T, producer.BeginTransaction())
	check.NoError(s.T, producer.ProduceSync(s.Within(), &kgo.Record{Topic: "orders", Value: []byte("withdrawn")}).FirstErr())
	s.shows("/topic?name=orders&view=producers", http.StatusOK, "since offset 40")
	s.shows("/search?name=orders&committed=1", http.StatusOK, "order-117", "!withdrawn")
	check.NoError(s.T, producer.EndTransaction(s.Within(), kgo.TryAbort))
	s.awaitText("/record?name=orders&partition=0&offset=41", "transaction marker")
	s.shows("/search?name=orders&committed=1", http.StatusOK, "order-117", "!withdrawn")
	s.shows("/search?name=orders", http.StatusOK, "withdrawn")
	s.checkGroupPassesAbortedTransaction()
}

func (s *site) checkGroupPassesAbortedTransaction() {
	c, err := admin.New(admin.Config{Servers: s.Bootstrap(), Timeout: time.Minute})
	check.NoError(s.T, err)
	defer c.Close()
	ctx, cancel := context.WithCancel(s.Within())
	defer cancel()
	count := 0
	check.NoError(s.T, c.Consume(ctx, admin.Selection{Topic: "orders", ReadCommitted: true}, "audit", func(records []admin.Record) error {
		if count += len(records); count >= 120 {
			cancel()
		}
		return nil
	}))
	group, err := c.Group(s.Within(), "audit")
	check.NoError(s.T, err)
	if count != 120 || group.Lag != 0 || group.PartitionsWithoutOffset != 0 {
		s.T.Errorf("read %d records, and left the group at %+v; want 120 and no lag", count, group)
	}
}
