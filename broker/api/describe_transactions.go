package api

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) describeTransactions(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeTransactionsRequest)
	fromLeader := protocol.HasTransactionTag(&body.UnknownTags)
	return respondLater(func(ctx context.Context) kmsg.Response {
		resp := &kmsg.DescribeTransactionsResponse{Version: body.Version}
		described := make(map[string]kmsg.DescribeTransactionsResponseTransactionState) // a repeated ID shares its lists
		for _, id := range body.TransactionalIDs {
			if _, ok := described[id]; !ok {
				described[id] = a.describeTransaction(ctx, id, fromLeader)
			}
			resp.TransactionStates = append(resp.TransactionStates, described[id])
		}
		return resp
	})
}

func (a *Admin) describeTransaction(ctx context.Context, id string, fromLeader bool) kmsg.DescribeTransactionsResponseTransactionState {
	d, err := a.Transactions.Describe(ctx, id)
	out := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: int16(txn.CodeOf(err))}
	if err != nil {
		return out
	}
	out.State, out.TimeoutMillis, out.StartTimestamp = d.State.String(), d.TimeoutMs, d.StartMs
	out.ProducerID, out.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
	for topic, partitions := range protocol.ByTopic(d.Partitions) {
		out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: partitions})
	}
	if fromLeader && d.OwnEpoch {
		protocol.SetTransactionTag(&out.UnknownTags)
	}
	return out
}

// maxPatternBytes limits the pattern of ListTransactions, which is matched against every ID.
const maxPatternBytes = 1024

func (a *Admin) listTransactions(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListTransactionsRequest)
	resp := &kmsg.ListTransactionsResponse{Version: body.Version}
	pattern, ok := compileIDPattern(body.TransactionalIDPattern)
	if !ok {
		resp.ErrorCode = int16(protocol.ErrInvalidRegularExpression)
		return server.Answer{Response: resp}
	}
	states := make(map[txnstate.State]bool)
	slices.Sort(body.StateFilters)
	for _, name := range slices.Compact(body.StateFilters) {
		if state, ok := txnstate.ParseState(name); ok {
			states[state] = true
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	slices.Sort(body.ProducerIDFilters)
	nowMs := time.Now().UnixMilli()
	match := func(d *txnstate.Description) bool {
		_, listed := slices.BinarySearch(body.ProducerIDFilters, d.Producer.ID)
		return (listed || len(body.ProducerIDFilters) == 0) && (len(body.StateFilters) == 0 || states[d.State]) &&
			(body.DurationFilterMillis < 0 || nowMs-d.StartMs > body.DurationFilterMillis)
	}
	return respondLater(func(ctx context.Context) kmsg.Response {
		found, err := a.Transactions.List(ctx, match)
		resp.ErrorCode = int16(txn.CodeOf(err))
		slices.SortFunc(found, func(a, b txnstate.Description) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
		for _, d := range found {
			if ctx.Err() == nil && (pattern == nil || pattern.MatchString(d.TransactionalID)) {
				resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
					TransactionalID: d.TransactionalID, ProducerID: d.Producer.ID, TransactionState: d.State.String(),
				})
			}
		}
		return resp
	})
}

// compileIDPattern returns nil if there is no pattern. As in Kafka, it must match a whole ID.
func compileIDPattern(pattern *string) (*regexp.Regexp, bool) {
	if pattern == nil || *pattern == "" {
		return nil, true
	}
	if len(*pattern) > maxPatternBytes {
		return nil, false
	}
	if _, err := regexp.Compile(*pattern); err != nil {
		return nil, false // the parentheses below could balance it
	}
	whole, err := regexp.Compile(`^(?:` + *pattern + `)$`)
	return whole, err == nil
}
