package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

func (v *viewer) transactions(ctx context.Context, q query) (g.Node, error) {
	top := title("Open transactions", nil, "The oldest come first. Each holds back the read_committed consumers of its partitions.")
	report, err := v.cluster.Transactions(ctx)
	if err != nil {
		return top, err
	}
	return group(top, transactionsCard(q, report)), nil
}

func transactionsCard(q query, report *admin.TransactionReport) g.Node {
	problems := notice(warn, report.Problems)
	if len(report.Transactions) == 0 {
		return group(problems, card(empty(choose(len(report.Problems) > 0,
			"No open transaction was found, but the list is incomplete.", "No transaction is open, except perhaps under IDs for which Describe is missing."))))
	}
	hanging := slices.ContainsFunc(report.Transactions, func(t admin.Transaction) bool { return t.State == admin.TransactionHanging })
	listed := slices.DeleteFunc(report.Transactions, func(t admin.Transaction) bool {
		return !q.matches(t.TransactionalID) && !slices.ContainsFunc(t.Partitions, func(p admin.TransactionPartition) bool { return q.matches(p.Topic) })
	})
	columns := []string{"Transactional ID.name", "State", "Age.num", "Timeout.num", "Producer ID.num", "Partitions.text"}
	return group(problems,
		g.If(hanging, notice(bad, []string{"No coordinator will end a hanging transaction. Abort it as docs/reference/transactions.md#inspect-and-abort-transactions describes."})),
		card(q.form(nil, q.search("Filter by ID or topic"), submit("Apply")), pagedTable(q, listed, columns, transactionCells)))
}

func transactionCells(t admin.Transaction) []any {
	partitions := g.Map(t.Partitions[:min(len(t.Partitions), maxListedNames)], func(p admin.TransactionPartition) g.Node {
		name := fmt.Sprint(p.Topic, "-", p.Partition)
		if p.StartOffset < 0 {
			return el("div", named(name))
		}
		return el("div", nameLink(to("/records", "name", p.Topic, "partition", p.Partition, "from", p.StartOffset), name), " ",
			el("small.whole", "from offset ", number(p.StartOffset), ", ", number(p.HeldRecords), " held back"))
	})
	more := len(t.Partitions) - len(partitions)
	return []any{
		choose(t.TransactionalID == "", muted("unknown"), named(t.TransactionalID)), pill(choose(t.State == admin.TransactionHanging, bad, accent), t.State),
		choose(t.AgeMs < 0, "–", elapsed(time.UnixMilli(0), time.UnixMilli(t.AgeMs))), choose(t.TimeoutMs < 0, "–", exactDuration(int64(t.TimeoutMs))),
		t.ProducerID, group(partitions, g.If(more > 0, muted("and ", number(more), " more"))),
	}
}
