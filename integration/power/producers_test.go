//go:build integration

package power

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// durableOutput is a way in which the topic "out" keeps all its records, while the test does nothing to
// keep those of the coordinator's log.
type durableOutput struct {
	nodes   int
	flushed bool // otherwise the kernel writes the topic back
	v1      bool // transaction.version=1
}

var durableOutputs = map[string]durableOutput{
	"flush mode on one node":         {nodes: 1, flushed: true},
	"flush mode on three nodes":      {nodes: 3, flushed: true},
	"page cache mode on one node":    {nodes: 1},
	"page cache mode on three nodes": {nodes: 3},
	"flush mode with v1":             {nodes: 1, flushed: true, v1: true},
	"page cache mode with v1":        {nodes: 1, v1: true},
}

// start returns a site at rest, whose application has committed 1, 2 and 3.
func (o durableOutput) start(t *testing.T, fs loopdisk.FileSystem) (*site, *application) {
	t.Helper()
	s := startSite(t, fs, o.nodes)
	if o.v1 {
		s.useTransactionsV1()
	}
	if o.flushed {
		clustertest.CreateOnAll(s.World, "out", 1, flushMode)
	} else {
		clustertest.CreateOnAll(s.World, "out", 1)
	}
	app := s.startApplication("out")
	app.commit(1, 3)
	s.rest()
	return s, app
}

func (o durableOutput) outage(s *site) {
	s.T.Helper()
	if !o.flushed {
		s.writeBack("out")
	}
	s.outage()
}

// mustHave checks the committed values. Only page cache mode may need an operator.
func (o durableOutput) mustHave(s *site, values []string) {
	s.T.Helper()
	if !o.flushed {
		s.endOpenTransactions()
	}
	txntest.MustHaveCommitted(s.World, "out", values...)
	if o.flushed {
		s.awaitHealthy()
	}
}

// If the coordinator handed out the same epoch again, the leader would drop 4 as a retry of the
// uncommitted record, and commit that one instead.
func TestNewProducerDoesNotCommitItsPredecessorsRecord(t *testing.T) {
	eachCase(t, durableOutputs, func(t *testing.T, fs loopdisk.FileSystem, output durableOutput) {
		s, _ := output.start(t, fs)
		check.NoError(t, s.startApplication("out").tryBegin(neverCommitted))
		output.outage(s)

		s.startApplication("out").commit(4, 5)
		output.mustHave(s, numbers(1, 5))
	})
}

// Each start and each v2 transaction raises the epoch, so the partition knows a later one than an
// unsynced coordinator.
func TestApplicationWorksAtItsFirstStart(t *testing.T) {
	eachCase(t, durableOutputs, func(t *testing.T, fs loopdisk.FileSystem, output durableOutput) {
		s, app := output.start(t, fs)
		app.commit(4, 57)
		for n := 58; n <= 60; n++ {
			s.startApplication("out").commit(n, n)
		}
		output.outage(s)

		s.startApplication("out").commit(61, 62)
		output.mustHave(s, numbers(1, 62))
	})
}

func TestRunningApplicationStoresItsLaterCommits(t *testing.T) {
	eachCase(t, durableOutputs, func(t *testing.T, fs loopdisk.FileSystem, output durableOutput) {
		s, app := output.start(t, fs)
		app.commit(4, 10)
		output.outage(s)

		if output.flushed {
			app.commit(11, 15)
		} else {
			app.resume(11, 15)
		}
		output.mustHave(s, numbers(1, 15))
	})
}

func TestRunningApplicationStoresItsLaterCommitsAfterALoss(t *testing.T) {
	cases := map[string][]string{"coordinator kept": {transactionsTopic}, "nothing kept": nil}
	eachCase(t, cases, func(t *testing.T, fs loopdisk.FileSystem, writtenBack []string) {
		s := startSite(t, fs, 1)
		clustertest.CreateOnAll(s.World, "out", 1)
		app := s.startApplication("out")
		app.commit(1, 3)
		s.rest()
		app.commit(4, 10)
		s.writeBack(writtenBack...)
		s.outage()

		app.resume(11, 15)
		s.endOpenTransactions()
		txntest.MustHaveCommitted(s.World, "out", append(numbers(1, 3), numbers(11, 15)...)...)
	})
}

// The producer's sequence number is ahead of the partition's.
func TestRunningIdempotentProducerStoresItsLaterWrites(t *testing.T) {
	eachCase(t, clusterSizes, func(t *testing.T, fs loopdisk.FileSystem, nodes int) {
		s := startSite(t, fs, nodes)
		clustertest.CreateOnAll(s.World, "out", 1)
		producer := s.NewClient()
		check.NoError(t, s.produce(producer, "out", 0, numbers(1, 100)...))
		s.rest()
		check.NoError(t, s.produce(producer, "out", 0, numbers(101, 200)...))
		s.outage()
		s.mustEndAt("out", 100)

		check.NoError(t, s.produce(producer, "out", 0, numbers(1001, 1200)...))
		txntest.MustHaveCommitted(s.World, "out", append(numbers(1, 100), numbers(1001, 1200)...)...)
	})
}
