//go:build integration

package transactions

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// settings are those of all nodes.
var settings = []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0"}

// noVerification lets a producer leave a hanging transaction. A klamm leader aborts one
// that began under its own leadership, so the tests restart the leader.
const noVerification = "transaction.partition.verification.enable=false"

// txnShell is a cluster and the flags with which the commands reach it.
type txnShell struct {
	*harness.World
	flags []string
}

func newTxnShell(t *testing.T, c *harness.Cluster, opts ...kgo.Opt) *txnShell {
	t.Helper()
	w := harness.NewWorld(t, c, append(opts, kgo.MetadataMinAge(50*time.Millisecond))...)
	return &txnShell{World: w, flags: []string{"-b", strings.Join(c.Bootstrap(), ",")}}
}

// startNode starts one node with the topic "orders", of two partitions.
func startNode(t *testing.T, more ...string) *txnShell {
	t.Helper()
	w := newTxnShell(t, &harness.Cluster{Nodes: []*harness.Node{harness.Start(t, slices.Concat(settings, more)...)}})
	w.CreateOn("orders", []int32{1}, []int32{1})
	return w
}

// txn runs klamm txn with a standard input, and checks its exit code and that its output,
// with runs of spaces collapsed, contains the texts. It returns standard output.
func (w *txnShell) txn(input string, args []string, code int, texts ...string) string {
	w.T.Helper()
	stdout, _ := clustertest.Expect(w.T, input, slices.Concat([]string{"txn"}, args, w.flags), code, texts...)
	return stdout
}

// run is txn without input, for arguments without spaces.
func (w *txnShell) run(args string, code int, texts ...string) string {
	w.T.Helper()
	return w.txn("", strings.Fields(args), code, texts...)
}

// transaction has the JSON fields that users rely on.
type transaction struct {
	TransactionalID string `json:"transactionalId"`
	State           string `json:"state"`
	AgeMs           int64  `json:"ageMs"`
	Partitions      []struct {
		Topic       string `json:"topic"`
		Partition   int32  `json:"partition"`
		StartOffset int64  `json:"startOffset"`
		HeldRecords int64  `json:"heldRecords"`
	} `json:"partitions"`
}

// String returns "ID STATE TOPIC-PARTITION@START+HELD...".
func (t transaction) String() string {
	text := t.TransactionalID + " " + t.State
	for _, p := range t.Partitions {
		text += fmt.Sprintf(" %s-%d@%d+%d", p.Topic, p.Partition, p.StartOffset, p.HeldRecords)
	}
	return text
}

// mustList checks the exit code of klamm txn list --json, and the transactions in order.
func (w *txnShell) mustList(code int, want ...string) []transaction {
	w.T.Helper()
	var report struct {
		Transactions []transaction `json:"transactions"`
	}
	check.NoError(w.T, json.Unmarshal([]byte(w.run("list --json", code)), &report))
	var got []string
	for _, t := range report.Transactions {
		got = append(got, t.String())
	}
	if !slices.Equal(got, want) {
		w.T.Fatalf("klamm txn list has %q, want %q", got, want)
	}
	return report.Transactions
}

// awaitComplete waits until all coordinators and leaders respond.
func (w *txnShell) awaitComplete() {
	w.T.Helper()
	w.Await("a complete list of transactions", func() bool {
		_, _, ok := harness.Run(w.T, append([]string{"txn", "list"}, w.flags...)...)
		return ok
	})
}
