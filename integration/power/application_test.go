//go:build integration

package power

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
)

const transactionalID = "application"

// neverCommitted is the value of records that no read_committed consumer may get.
const neverCommitted = "666"

// transactionTimeout lets a coordinator end an abandoned transaction within a test's patience.
const transactionTimeout = 20 * time.Second

// application is a transactional franz-go producer. Each transaction writes one value to all its topics.
type application struct {
	site   *site
	client *kgo.Client
	topics []string
}

// useTransactionsV1 makes later applications keep their epoch from one transaction to the next, as
// clients before KIP-890 do.
func (s *site) useTransactionsV1() {
	s.T.Helper()
	s.klamm("feature downgrade transaction.version=1 --yes")
}

// startApplication starts a new incarnation, which fences the earlier ones.
func (s *site) startApplication(topics ...string) *application {
	s.T.Helper()
	client := s.NewClient(
		kgo.TransactionalID(transactionalID),
		kgo.TransactionTimeout(transactionTimeout),
		kgo.ProducerLinger(0),
	)
	return &application{site: s, client: client, topics: topics}
}

// tryBegin begins a transaction, and writes a value in it.
func (a *application) tryBegin(value string) error {
	if err := a.client.BeginTransaction(); err != nil {
		return err
	}
	for _, topic := range a.topics {
		if err := a.site.produce(a.client, topic, 0, value); err != nil {
			return err
		}
	}
	return nil
}

func (a *application) tryCommit(value string) error {
	if err := a.tryBegin(value); err != nil {
		return err
	}
	return a.client.EndTransaction(a.site.Within(), kgo.TryCommit)
}

// commit commits one transaction for each number from first to last, and waits for the markers.
func (a *application) commit(first, last int) {
	a.site.T.Helper()
	for _, value := range numbers(first, last) {
		if err := a.tryCommit(value); err != nil {
			a.site.T.Fatalf("transaction %s: %v", value, err)
		}
	}
	a.awaitState("CompleteCommit")
}

// abort aborts the open transaction, and waits for the markers.
func (a *application) abort() {
	a.site.T.Helper()
	check.NoError(a.site.T, a.client.EndTransaction(a.site.Within(), kgo.TryAbort))
	a.awaitState("CompleteAbort")
}

// resume is commit for an application that has kept running through an outage. The brokers may refuse
// its producer, which it then replaces once.
func (a *application) resume(first, last int) {
	a.site.T.Helper()
	for n := first; n <= last; n++ {
		if err := a.tryCommit(strconv.Itoa(n)); err != nil {
			a.site.T.Logf("the application starts again, because transaction %d has failed: %v", n, err)
			a.client.Close()
			a.site.startApplication(a.topics...).commit(n, last)
			return
		}
	}
}

func (a *application) awaitState(state string) {
	a.site.T.Helper()
	txntest.New(a.site.World, transactionalID, txntest.V2).AwaitState(state)
}
