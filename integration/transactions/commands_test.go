//go:build integration

package transactions

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

func TestListShowsOpenTransactionsOldestFirst(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.run("list", 0, "no open transactions")
	w.run("describe none", 1, `no transactional ID "none"`)
	if w.Partitions(protocol.TransactionStateTopic) != nil {
		t.Error("a command that only reads has created " + protocol.TransactionStateTopic)
	}

	done := txntest.Start(w.World, "done", txntest.V2)
	done.Send("orders", 0, "a") // and a marker at offset 1
	done.Commit()
	done.AwaitState("CompleteCommit")
	young, old := txntest.Start(w.World, "a-young", txntest.V1), txntest.Start(w.World, "z-old", txntest.V2)
	began := time.Now()
	old.Send("orders", 0, "b", "c")
	old.Send("orders", 1, "d")
	old.SendOffset("group", "orders", 1)
	young.Send("orders", 0, "e")
	w.awaitComplete()

	listed := w.mustList(0, "z-old Ongoing __consumer_offsets-0@0+1 orders-0@2+3 orders-1@0+1", "a-young Ongoing orders-0@4+1")
	if age := listed[0].AgeMs; age <= 0 || age > time.Since(began).Milliseconds()+1 {
		t.Errorf("the age is %d ms after %v", age, time.Since(began))
	}
	w.run("list", 0, "AGE STATE TRANSACTIONAL ID PRODUCER TOPIC PARTITION START OFFSET HELD", fmt.Sprintf("Ongoing z-old %d orders 0 2 3", old.ID))
	w.run("describe z-old", 0, "state Ongoing coordinator 1", fmt.Sprintf("producer %d, epoch 0 timeout 15m0s", old.ID), "orders 0 2 3 orders 1 0 1")
	w.run("describe done", 0, "state CompleteCommit", "age -")
	w.run("describe done --json", 0, `"transactionalId": "done"`, `"partitions": []`)
	w.run("describe none", 1, `no transactional ID "none"`)
}

func TestTransactionalIDsCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const id = "a\x1b[2J\tb\nc"
	txntest.Start(w.World, id, txntest.V2).Send("orders", 0, "a")
	w.awaitComplete()
	w.run("list", 0, `a\u001b[2J\u0009b\u000ac`)
	w.txn("", []string{"describe", id}, 0, `a\u001b[2J\u0009b\u000ac`)
	w.mustList(0, id+" Ongoing orders-0@0+1")
	w.txn("", []string{"abort", "--yes", id}, 0, `"a\x1b[2J\tb\nc"`)
}

func TestAbortFencesTheProducer(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	for _, version := range txntest.Protocols {
		id := "app-" + version.String()
		p := txntest.Start(w.World, id, version)
		w.run("abort --yes "+id, 1, "has no open transaction (its state is Empty)")
		p.Send("orders", 0, "committed-"+version.String())
		p.Commit()
		start := p.Send("orders", 0, "aborted")
		p.Send("orders", 1, "aborted")
		p.SendOffset("group", "orders", 7)

		w.run(fmt.Sprintf("abort --yes --topic orders --partition 0 --start-offset %d", start), 1, "is not hanging", fmt.Sprintf("transactional ID %q", id))
		w.txn("", []string{"abort", id}, 1, "[y/N]", "nothing was aborted")
		w.txn("no\n", []string{"abort", id}, 1, "nothing was aborted")
		if got := txntest.LastStableOffset(w.World, "orders", 0); got != start || p.State() != "Ongoing" {
			t.Fatalf("after three refusals the state is %s and the last stable offset %d, want Ongoing and %d", p.State(), got, start)
		}
		w.txn("y\n", []string{"abort", id}, 0, fmt.Sprintf("orders 0 %d 1", start), "aborted the transaction of")
		w.mustList(0)
		if err := p.TryEnd(true); !errors.Is(err, protocol.ErrProducerFenced) && !errors.Is(err, protocol.ErrInvalidTxnState) {
			t.Errorf("a commit after the abort returned %v", err)
		}
	}
	txntest.MustHaveCommitted(w.World, "orders", "committed-v1", "committed-v2")
	if got := w.CommittedFor("group", "orders"); got != -1 {
		t.Errorf("the group has the aborted offset %d", got)
	}
}

// The producer commits, and begins another transaction, while the command waits for an answer.
func TestAbortSparesTheNextTransaction(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	p := txntest.Start(w.World, "app", txntest.V1)
	p.Send("orders", 0, "first")
	cmd := exec.CommandContext(w.Within(), harness.Binary(t), append([]string{"txn", "abort", "app"}, w.flags...)...)
	stdin, inErr := cmd.StdinPipe()
	stderr, outErr := cmd.StderrPipe()
	check.NoError(t, errors.Join(inErr, outErr, cmd.Start()))
	for question := ""; !strings.Contains(question, "[y/N]"); {
		chunk := make([]byte, 1024)
		n, err := stderr.Read(chunk)
		if question += string(chunk[:n]); err != nil {
			t.Fatalf("%v after:\n%s", err, question)
		}
	}
	p.Commit()
	p.Send("orders", 0, "second")
	_, inErr = io.WriteString(stdin, "y\n")
	rest, outErr := io.ReadAll(stderr)
	if err := cmd.Wait(); err == nil || !strings.Contains(string(rest), "nothing was aborted") {
		t.Errorf("the command ended with %v: %s", errors.Join(err, inErr, outErr), rest)
	}
	p.Commit()
	txntest.MustHaveCommitted(w.World, "orders", "first", "second")
}

func TestHangingTransactionsAreListedAndAborted(t *testing.T) {
	t.Parallel()
	w := startNode(t, noVerification)
	known, live := txntest.Start(w.World, "known", txntest.V1), txntest.Start(w.World, "live", txntest.V1)
	unknown := txntest.New(w.World, "expired", txntest.V1)
	unknown.ID = 900
	live.Send("orders", 0, "committed")
	live.Commit()
	live.AwaitState("CompleteCommit")
	known.Hang("orders", 0, "hanging", "hanging")
	unknown.Hang("orders", 1, "hanging")
	w.Node(1).Stop()
	w.Node(1).Restart()
	live.Send("orders", 1, "open")
	w.awaitComplete()

	w.mustList(0, "known Hanging orders-0@2+2", " Hanging orders-1@0+2", "live Ongoing orders-1@1+1")
	w.run("list", 0, "Hanging - 900 orders 1 0 2", "klamm txn abort --topic orders --partition 0 --start-offset 2")
	w.run("abort --yes known", 1, "has no open transaction", "klamm txn list")
	w.run("abort --yes --topic orders --partition 1 --start-offset 5", 1, "the start offsets of its open transactions are [0 1]")
	w.run("abort --topic orders --partition 1 --start-offset 0", 1, "state Hanging", "nothing was aborted")
	w.run("abort --yes --topic orders --partition 1 --start-offset 0", 0, "aborted the transaction of producer 900 at offset 0 of orders-1")

	// A marker could abort what a producer with the same epoch writes next.
	known.Send("orders", 1, "fenced")
	abortKnown := "abort --yes --json --topic orders --partition 0 --start-offset 2"
	w.run(abortKnown, 1, "has another transaction open", "Stop the producer")
	w.run("abort --yes known", 0)
	w.run(abortKnown, 0, `"aborted": { "transactionalId": "known"`)
	w.run(abortKnown, 1, "orders-0 has no open transaction")

	live.Commit()
	txntest.MustHaveCommitted(w.World, "orders", "committed", "open")
}

// Broker 3 has the only replica of one partition, and broker 2 that of the coordinator.
func TestAbortNeverTearsATransaction(t *testing.T) {
	t.Parallel()
	w := newTxnShell(t, harness.StartLed(t, 3, slices.Concat(settings, []string{
		"transaction.state.log.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	})...))
	w.CreateOn("orders", []int32{1}, []int32{3})
	p := txntest.Start(w.World, "app", txntest.V2)
	w.Move(protocol.TransactionStateTopic, []int32{2})
	w.AwaitISR(protocol.TransactionStateTopic, 2)
	p.Send("orders", 0, "a")
	p.Send("orders", 1, "b")
	w.awaitComplete()
	w.mustList(0, "app Ongoing orders-0@0+1 orders-1@0+1")

	w.Node(2).Stop()
	w.flags = []string{"-b", w.Node(1).Address, "--timeout", "2s"}
	w.run("list", 1, "Unknown -", "the result is incomplete", "no coordinator responded for __transaction_state-0")
	w.run("abort --yes --topic orders --partition 0 --start-offset 0", 1, "cannot tell whether", "no coordinator responded")
	w.Node(2).Restart()

	w.Node(3).Stop()
	p.Commit()
	w.run("describe app", 1, "state PrepareCommit", "cannot read the producers of orders-1")
	w.run("abort --yes app", 1, "is being committed and cannot be aborted", "orders-1")
	w.Node(3).Restart()
	txntest.MustHaveCommitted(w.World, "orders", "a", "b")
}
