package transactions

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

var (
	orders   = protocol.TopicPartition{Topic: "orders"}
	payments = protocol.TopicPartition{Topic: "payments"}
)

// openAt is a partition in which producer 7, at epoch 3, has a transaction open.
func openAt(offset int64) partitionStates {
	return partitionStates{orders: {highWatermark: 15, open: []openTxn{{producerID: 7, producerEpoch: 3, startOffset: offset, lastTimestampMs: 2000}}}}
}

// owner is what a coordinator reports about producer 7.
func owner(state State, epoch int16, partitions ...protocol.TopicPartition) coordinated {
	t := Transaction{TransactionalID: "app", State: state, Coordinator: 2, ProducerID: 7, ProducerEpoch: epoch, StartTimeMs: 1000}
	for _, tp := range partitions {
		t.Partitions = append(t.Partitions, Partition{Topic: tp.Topic, Partition: tp.Partition})
	}
	return coordinated{transactions: map[int64]Transaction{7: t}}
}

// In each case the partition first reports a transaction at offset 10.
func TestOnlyTransactionsThatNoCoordinatorWillEndAreHanging(t *testing.T) {
	down := coordinated{problems: []error{errors.New("broker 2 is down")}}
	for name, test := range map[string]struct {
		survey  survey
		listed  string
		refusal string // of an abort marker; empty if it is written
	}{
		"unknown producer": {
			survey{after: openAt(10)}, `"" Hanging orders@10+5`, "",
		},
		"completed at the coordinator": {
			survey{owners: owner(CompleteCommit, 3), after: openAt(10)}, `"app" Hanging orders@10+5`, "",
		},
		"ongoing": {
			survey{open: owner(Ongoing, 3, orders), after: openAt(10)}, `"app" Ongoing orders@10+5`, `has it open for transactional ID "app"`,
		},
		"committing": {
			survey{open: owner(PrepareCommit, 4, orders), after: openAt(10)}, `"app" PrepareCommit orders@10+5`, "is being committed",
		},
		"aborting": {
			survey{open: owner(PrepareAbort, 4, orders), after: openAt(10)}, `"app" PrepareAbort orders@10+5`, "is already being aborted",
		},
		"coordinator responded only the second time": {
			survey{open: down, owners: owner(PrepareCommit, 4, orders), after: openAt(10)}, `"app" PrepareCommit orders@10+5`, "is being committed",
		},
		"same epoch is active elsewhere": {
			survey{open: owner(Ongoing, 3, payments), owners: owner(Ongoing, 3, payments), after: openAt(10)},
			`"app" Ongoing payments@-1+-1, "app" Hanging orders@10+5`, "has another transaction open",
		},
		"later epoch is active elsewhere": {
			survey{open: owner(Ongoing, 4, payments), owners: owner(Ongoing, 4, payments), after: openAt(10)},
			`"app" Ongoing payments@-1+-1, "app" Hanging orders@10+5`, "",
		},
		"completed during the survey": {
			survey{owners: owner(CompleteCommit, 3), after: partitionStates{orders: {}}}, "", "orders-0 has no open transaction",
		},
		"next transaction began during the survey": {
			survey{owners: owner(CompleteCommit, 3), after: openAt(12)}, "", "the start offsets of its open transactions are [12]",
		},
		"coordinator is down": {
			survey{open: down, owners: down, after: openAt(10)}, `"" Unknown orders@10+5`, "broker 2 is down",
		},
		"ACLs may hide the owner": {
			survey{access: protocol.ErrTransactionalIDAuthorizationFailed, after: openAt(10)}, `"" Unknown orders@10+5`, "AUTHORIZATION_FAILED",
		},
		"leader moved during the survey": {
			survey{after: partitionStates{orders: {err: protocol.ErrNotLeaderForPartition}}}, "", "cannot read the producers of orders-0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := test.survey
			s.before = openAt(10)
			var listed []string
			for _, txn := range s.transactions() {
				p := txn.Partitions[0]
				listed = append(listed, fmt.Sprintf("%q %s %s@%d+%d", txn.TransactionalID, txn.State, p.Topic, p.StartOffset, p.HeldRecords))
			}
			if got := strings.Join(listed, ", "); got != test.listed {
				t.Errorf("listed %s, want %s", got, test.listed)
			}
			_, _, err := s.hanging(orders, 10)
			if (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
				t.Errorf("the check before an abort returned %v, want %q", err, test.refusal)
			}
		})
	}
}

func TestProblemsAreGroupedByCause(t *testing.T) {
	states := partitionStates{payments: {err: protocol.ErrTopicAuthorizationFailed}}
	for i := range int32(7) {
		states[protocol.TopicPartition{Topic: "t", Partition: i}] = &partitionState{err: protocol.ErrLeaderNotAvailable}
	}
	const want = "cannot read the producers of t-0, t-1, t-2, t-3, t-4 and 2 more: LEADER_NOT_AVAILABLE\n" +
		"cannot read the producers of payments-0: TOPIC_AUTHORIZATION_FAILED"
	if got := errors.Join(states.problems()...).Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
