package api

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/base/clientregexp"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) describeTransactions(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeTransactionsRequest)
	return respondLater(func(ctx context.Context) kmsg.Response {
		resp := &kmsg.DescribeTransactionsResponse{Version: body.Version}
		described := make(map[string]kmsg.DescribeTransactionsResponseTransactionState) // a repeated ID shares its lists
		for _, id := range body.TransactionalIDs {
			if _, ok := described[id]; !ok {
				described[id] = a.describeTransaction(ctx, id, &body.UnknownTags)
			}
			resp.TransactionStates = append(resp.TransactionStates, described[id])
		}
		return resp
	})
}

func (a *Admin) describeTransaction(ctx context.Context, id string, tags *kmsg.Tags) kmsg.DescribeTransactionsResponseTransactionState {
	d, err := a.Transactions.Describe(ctx, id, transactionProof(tags))
	out := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: int16(txn.CodeOf(err))}
	if err != nil {
		return out
	}
	out.State, out.TimeoutMillis, out.StartTimestamp = d.State.String(), d.TimeoutMs, d.StartMs
	out.ProducerID, out.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
	for topic, partitions := range protocol.ByTopic(d.Partitions) {
		out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: partitions})
	}
	if protocol.HasTransactionTag(tags) && d.OwnEpoch {
		protocol.SetTransactionTag(&out.UnknownTags)
	}
	return out
}

// transactionProof returns the proof that a request needs. A partition leader asks in order to end
// a transaction, so it must not get the state of a replaced coordinator.
func transactionProof(tags *kmsg.Tags) proof.Level {
	if protocol.HasTransactionTag(tags) {
		return proof.Fresh
	}
	return proof.Requested(tags)
}

// maxPatternBytes limits the pattern of ListTransactions, which is matched against every ID.
const maxPatternBytes = 1024

func (a *Admin) listTransactions(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListTransactionsRequest)
	resp := &kmsg.ListTransactionsResponse{Version: body.Version}
	pattern := ""
	if body.TransactionalIDPattern != nil {
		pattern = *body.TransactionalIDPattern
	}
	if err := retryIfBusy(a.patterns.Check(pattern, checkIDPattern)); err != nil {
		resp.ErrorCode = int16(protocol.CodeOf(err))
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
		listing, err := a.findTransactions(ctx, match, pattern, transactionProof(&body.UnknownTags))
		resp.ErrorCode = int16(txn.CodeOf(err))
		if protocol.HasTransactionTag(&body.UnknownTags) {
			listing.TagShards(&resp.UnknownTags)
		}
		slices.SortFunc(listing.Found, func(a, b txnstate.Description) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
		for _, d := range listing.Found {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: d.TransactionalID, ProducerID: d.Producer.ID, TransactionState: d.State.String(),
			})
		}
		return resp
	})
}

func checkIDPattern(pattern string) error {
	if len(pattern) > maxPatternBytes || clientregexp.Check(pattern) != nil {
		return protocol.ErrInvalidRegularExpression
	}
	return nil
}

// findTransactions lists the IDs that match accepts. As in Kafka, a pattern must match a whole ID.
func (a *Admin) findTransactions(ctx context.Context, match func(*txnstate.Description) bool, pattern string, level proof.Level) (txn.Listing, error) {
	if pattern == "" {
		return a.Transactions.List(ctx, match, level)
	}
	var listing txn.Listing
	err := a.patterns.Do(func() error {
		whole, err := regexp.Compile(`^(?:` + pattern + `)$`)
		if err != nil {
			return protocol.ErrInvalidRegularExpression
		}
		listing, err = a.Transactions.List(ctx, match, level)
		listing.Found = slices.DeleteFunc(listing.Found, func(d txnstate.Description) bool { return ctx.Err() != nil || !whole.MatchString(d.TransactionalID) })
		return err
	})
	return listing, retryIfBusy(err)
}
