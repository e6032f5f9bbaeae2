//go:build integration

package power

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// The kinds of problems in the JSON of klamm cluster health.
const (
	recordsLost        = "records_lost"
	hangingTransaction = "hanging_transaction"
	backupHeld         = "backup_held"
)

func (s *site) arguments(command string) []string {
	return append(strings.Fields(command), "-b", clustertest.Servers(s.World))
}

// klamm runs a command that must succeed, and returns its output.
func (s *site) klamm(command string) string {
	s.T.Helper()
	return harness.MustRun(s.T, s.arguments(command)...)
}

// report returns a command's JSON. It ignores the exit code, which only says that there are problems.
func report[T any](s *site, command string) (value T) {
	s.T.Helper()
	s.eventually(func() error {
		stdout, stderr, _ := harness.Run(s.T, s.arguments(command+" --json")...)
		if err := json.Unmarshal([]byte(stdout), &value); err != nil {
			return fmt.Errorf("klamm %s: %w\n%s%s", command, err, stdout, stderr)
		}
		return nil
	})
	return value
}

func (s *site) health() admin.Health {
	s.T.Helper()
	return report[admin.Health](s, "cluster health")
}

// messages returns the messages of health's entries of one kind.
func messages(health admin.Health, kind string) (found []string) {
	for _, p := range health.Details {
		if string(p.Kind) == kind {
			found = append(found, p.Message)
		}
	}
	return found
}

func (s *site) losses() []admin.Loss {
	s.T.Helper()
	return report[admin.Losses](s, "partition losses").Losses
}

// awaitHealthy waits until health has no problem. A loss stops the test at once, because it never
// ends by itself.
func (s *site) awaitHealthy() {
	s.T.Helper()
	s.eventually(func() error {
		health := s.health()
		if lost := messages(health, recordsLost); len(lost) > 0 {
			s.T.Fatalf("health reports lost records: %q", lost)
		}
		if !health.Healthy {
			return fmt.Errorf("health has the problems %q", health.Problems)
		}
		return nil
	})
}

// acknowledgeLosses acknowledges all losses once, and waits until health no longer reports any.
func (s *site) acknowledgeLosses() {
	s.T.Helper()
	s.klamm("partition acknowledge --all --yes")
	s.Await("health to drop the acknowledged losses", func() bool { return len(messages(s.health(), recordsLost)) == 0 })
}

// endOpenTransactions waits until no transaction is open. Either klamm ends a transaction, or health
// reports it as hanging, even with all losses acknowledged, and the operator aborts it.
func (s *site) endOpenTransactions() {
	s.T.Helper()
	s.eventually(func() error {
		open := report[admin.TransactionReport](s, "txn list")
		if len(open.Transactions) == 0 && len(open.Problems) == 0 {
			return nil
		}
		i := slices.IndexFunc(open.Transactions, func(t admin.Transaction) bool { return t.State == admin.TransactionHanging })
		if i < 0 {
			return fmt.Errorf("transactions are still open: %+v", open)
		}
		s.acknowledgeLosses()
		p := open.Transactions[i].Partitions[0]
		if health := s.health(); health.Healthy || len(messages(health, hangingTransaction)) == 0 {
			return fmt.Errorf("a transaction hangs at %+v, but health has the problems %q", p, health.Problems)
		}
		// The command fails if klamm has ended the transaction meanwhile.
		abort := fmt.Sprintf("txn abort %s/%d --start-offset %d --yes", p.Topic, p.Partition, p.StartOffset)
		stdout, stderr, _ := harness.Run(s.T, s.arguments(abort)...)
		s.T.Logf("klamm %s:\n%s%s", abort, stdout, stderr)
		return fmt.Errorf("klamm %s does not end the transaction", abort)
	})
}
