package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/internal/base/pagetest"
)

func TestConsoleSearchesRecords(t *testing.T) {
	n, start := startWithOrders(t)
	s := n.startConsole(console.Config{})
	first := s.Shows("/search?name=orders", http.StatusOK, "Offsets left: 70")
	second := s.Shows("/search"+s.Link(first, "Older"), http.StatusOK, "Offsets left: 20")
	third := s.Shows("/search"+s.Link(second, "Older"), http.StatusOK, "Nothing is left")
	found := regexp.MustCompile(`\{"id":"order-\d+`).FindAllString(pagetest.Text(first+second+third), -1)
	if slices.Reverse(found); len(found) != 120 || !slices.IsSorted(found) || len(slices.Compact(found)) != 120 {
		t.Errorf("the pages do not have each record once, newest first: %v", found)
	}
	s.Shows("/search"+s.Link(second, "Live tail"), http.StatusOK, "order-119", "Auto-refresh on")
	s.Shows("/search?name=orders&q=order-01&q=value~[345]&partition=0,1", http.StatusOK, "Showing 2,", "order-013", "order-015", "Records read: 80")
	printed := url.QueryEscape(start.Add(117 * time.Second).Format("2006-01-02 15:04:05.000"))
	s.Shows("/search?name=orders&until=5,541&from="+printed, http.StatusOK, "Showing 3,", "order-117")
	s.Shows("/state?at="+printed, http.StatusOK, "before the first record")
	s.Shows("/timeline?until=5,541", http.StatusOK, "topic orders created")
	for _, invalid := range []string{"q=key~(", "before=1", "partition=4", "until=soon", "from=5&until=2", "key=octal", strings.Repeat("q=a&", 9)} {
		s.Shows("/search?name=orders&"+invalid, http.StatusBadRequest, "Invalid request", "Committed only")
	}
}

func TestConsoleShowsOneRecord(t *testing.T) {
	n, _ := startWithOrders(t)
	s := n.startConsole(console.Config{})
	list := s.Shows("/search?name=orders&q=order-042", http.StatusOK, "hex 000000000000002a")
	record := s.Shows(s.Link(list, "Open")+"&key=integer", http.StatusOK, "Partition 0 · Offset 14", "int64 42", `{ "id": "order-042" }`)
	s.Shows(s.Link(record, "Records with this key"), http.StatusOK, "Showing 2,", "order-102")
	if _, key := s.Get(s.Link(record, "Download")); key != string([]byte{7: 42}) {
		t.Errorf("the downloaded key is %q", key)
	}
	s.Shows("/record?name=orders&partition=0&offset=5,541", http.StatusNotFound, "has no offset 5541")
}

func TestConsoleShowsSizesAndClients(t *testing.T) {
	n, _ := startWithOrders(t)
	s := n.startConsole(console.Config{})
	n.createTopic("payments", 1)
	n.produce("payments", "a", "b", "c", "d")
	n.commit("billing", "orders", 30)
	n.commit("billing", "payments", 0)
	s.Shows("/group?id=billing", http.StatusOK, "at least 14 2 partitions have no offset")
	s.Shows("/topic?name=orders&view=groups", http.StatusOK, "billing classic Empty 0 1 at least 10 2 partitions have no offset")
	s.Shows("/topic?name=__consumer_offsets&view=groups", http.StatusOK, "!billing")
	s.AwaitText("/topic?name=orders", "KiB Records/s 0 Growth 0 B/s Traffic Records/s 10 5 0")
	s.Shows("/topic?name=orders", http.StatusOK, "Retention Deleted after 7 days")
	s.Shows("/topic?name=orders&view=configs&q=cleanup", http.StatusOK, "cleanup.policy delete default")
	s.Shows(s.Link(s.Shows("/brokers", http.StatusOK, "free of"), "Broker 1"), http.StatusOK, "Replicas 6 Leaders 6", "online 6", "orders-3 leader")
	s.Shows("/broker?id=1&view=configs&q=node.id", http.StatusOK, "node.id 1 static broker")
	s.Shows("/broker?id=7", http.StatusNotFound, "not registered")
	s.Shows("/acls", http.StatusOK, "no authorizer")
}

func TestAbortedTransactionIsShownAndPassed(t *testing.T) {
	n, _ := startWithOrders(t)
	s := n.startConsole(console.Config{})
	producer := n.newClient(kgo.TransactionalID("shop"))
	n.must(producer.BeginTransaction())
	n.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("withdrawn")}).FirstErr())
	s.Shows("/topic?name=orders&view=producers", http.StatusOK, "since offset 40")
	s.Shows("/search?name=orders&committed=1", http.StatusOK, "order-117", "!withdrawn")
	n.must(producer.EndTransaction(t.Context(), kgo.TryAbort))
	s.AwaitText("/record?name=orders&partition=0&offset=41", "transaction marker")
	s.Shows("/search?name=orders&committed=1", http.StatusOK, "order-117", "!withdrawn")
	s.Shows("/search?name=orders", http.StatusOK, "withdrawn")
	checkGroupPassesAbortedTransaction(t, n)
}

func checkGroupPassesAbortedTransaction(t *testing.T, n *node) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	count := 0
	n.must(n.admin.Consume(ctx, admin.Selection{Topic: "orders", ReadCommitted: true}, "audit", func(records []admin.Record) error {
		if count += len(records); count >= 120 {
			cancel()
		}
		return nil
	}))
	group, err := n.admin.Group(t.Context(), "audit")
	n.must(err)
	if count != 120 || group.Lag != 0 || group.PartitionsWithoutOffset != 0 {
		t.Errorf("read %d records, and left the group at %+v; want 120 and no lag", count, group)
	}
}

func TestConsoleShowsRecordsAndLag(t *testing.T) {
	n := startNode(t, map[string]string{"auto.create.topics.enable": "true"})
	n.createTopic("orders", 1)
	var values []string
	for i := range 120 {
		values = append(values, fmt.Sprintf("order-%03d", i))
	}
	n.produce("orders", values...)
	s := n.startConsole(console.Config{})

	// No page creates what it does not find.
	for _, path := range []string{"/topic?name=absent", "/records?name=absent", "/group?id=absent&view=rebalances", "/explain?name=absent", "/absent"} {
		s.Shows(path, http.StatusNotFound, "Not found")
	}
	s.Shows("/groups", http.StatusOK, "Nothing to show")
	s.Shows("/timeline?kind=topic", http.StatusOK, "topic orders created", "!absent", "!__consumer_offsets")
	for _, path := range []string{"/records?name=orders&partition=1", "/records?name=orders&from=soon", "/state?at=soon", "/diff?to=soon"} {
		s.Shows(path, http.StatusBadRequest, "Invalid request")
	}

	last := s.Shows("/records?name=orders", http.StatusOK, "order-070", "order-119", "!order-069")
	older := s.Shows("/records"+s.Link(last, "Older"), http.StatusOK, "order-020", "order-069", "!order-070")
	s.Shows("/records"+s.Link(older, "Newer"), http.StatusOK, "order-070", "!order-069")
	s.Shows("/records?name=orders&from=end", http.StatusOK, "no records")

	n.commit("billing", "orders", 20)
	s.AwaitText("/group?id=billing", ": 100 ")
	n.commit("billing", "orders", 113)
	s.AwaitText("/group?id=billing", ": 7 ")
	s.Shows("/group?id=billing", http.StatusOK, ": 100 ", "orders-0 – 113 120 7")
	groups := s.Shows("/groups", http.StatusOK, "billing classic Empty 0 1 7", "Groups 1")
	if !strings.Contains(groups, `<path class="line" d="M`) {
		t.Errorf("the list of groups has no chart: %s", groups)
	}
}
