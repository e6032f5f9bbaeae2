//go:build integration

package power

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// Topic a keeps an aborted record and loses its marker. The coordinator has ended another transaction
// since, so it no longer knows that marker.
func TestLaterCommitDoesNotCommitAnAbortedRecord(t *testing.T) {
	type scenario struct {
		version  txntest.Protocol
		restarts bool
	}
	cases := map[string]scenario{
		"running v1 producer": {version: txntest.V1},
		"running v2 producer": {version: txntest.V2},
		"new v1 producer":     {version: txntest.V1, restarts: true},
		"new v2 producer":     {version: txntest.V2, restarts: true},
	}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, c scenario) {
		s := startSite(t, fs, 1)
		if c.version == txntest.V1 {
			s.useTransactionsV1()
		}
		clustertest.CreateOnAll(s.World, "a", 1)
		clustertest.CreateOnAll(s.World, "b", 1)
		clustertest.CreateOnAll(s.World, "c", 1)
		app := s.startApplication("a", "b")
		app.commit(1, 3)
		s.rest()
		// Only a gets the first aborted record, and only c the second. Neither a nor b then has a gap in
		// its sequence numbers, which would reveal the loss to a v1 producer.
		app.topics = []string{"a"}
		check.NoError(t, app.tryBegin(neverCommitted))
		s.writeBack("a")
		app.abort()
		app.topics = []string{"c"}
		check.NoError(t, app.tryBegin(neverCommitted))
		app.abort()
		s.writeBack(transactionsTopic)
		s.outage()

		if c.restarts {
			s.startApplication("a", "b").commit(4, 4)
		} else {
			app.topics = []string{"a", "b"}
			app.resume(4, 4)
		}
		s.endOpenTransactions()
		txntest.MustHaveCommitted(s.World, "a", numbers(1, 4)...)
		txntest.MustHaveCommitted(s.World, "b", numbers(1, 4)...)
	})
}

func TestOpenTransactionSurvivesInFlushMode(t *testing.T) {
	cases := map[string]txntest.Protocol{"v1": txntest.V1, "v2": txntest.V2}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, version txntest.Protocol) {
		s := startSite(t, fs, 1)
		clustertest.CreateOnAll(s.World, "a", 1, flushMode)
		clustertest.CreateOnAll(s.World, "b", 1, flushMode)
		s.startApplication("a", "b").commit(1, 3)
		s.rest()
		other := txntest.Start(s.World, "other", version)
		other.Send("a", 0, "4")
		other.Send("b", 0, "4")
		other.SendOffset("readers", "a", 2)
		s.outage()

		check.Equal(t, "the transaction's state", other.State(), "Ongoing")
		other.Commit()
		txntest.MustHaveCommitted(s.World, "a", numbers(1, 4)...)
		txntest.MustHaveCommitted(s.World, "b", numbers(1, 4)...)
		check.Equal(t, "the group's offset", s.CommittedFor("readers", "a"), 2)
		s.awaitHealthy()
	})
}

// A log keeps its part of a transaction that the coordinator has forgotten. That blocks read_committed
// consumers, or the fetch of a group's stable offset.
func TestForgottenTransactionEndsOrIsAProblemOfHealth(t *testing.T) {
	cases := map[string][]string{"records": {"a", "b"}, "offset": {offsetsTopic}}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, writtenBack []string) {
		s := startSite(t, fs, 1)
		clustertest.CreateOnAll(s.World, "a", 1)
		clustertest.CreateOnAll(s.World, "b", 1)
		s.startApplication("a", "b").commit(1, 3)
		s.Commit("readers", "a", 2)
		s.rest()
		other := txntest.New(s.World, "other", txntest.V2).Init(transactionTimeout)
		other.Send("a", 0, neverCommitted)
		other.Send("b", 0, neverCommitted)
		other.SendOffset("readers", "a", 4)
		s.writeBack(writtenBack...)
		s.outage()

		s.startApplication("a", "b").commit(4, 4)
		s.endOpenTransactions()
		txntest.MustHaveCommitted(s.World, "a", numbers(1, 4)...)
		txntest.MustHaveCommitted(s.World, "b", numbers(1, 4)...)
		check.Equal(t, "the group's offset", s.CommittedFor("readers", "a"), 2)
		s.acknowledgeLosses()
		s.awaitHealthy()
	})
}
