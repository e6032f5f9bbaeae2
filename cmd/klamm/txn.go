package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/transactions"
	"github.com/klamm/klamm/internal/termsafe"
	"github.com/klamm/klamm/protocol/client"
)

func newTxnCommand() *cobra.Command {
	return group("txn", "Inspect and abort transactions", newTxnListCommand(), newTxnDescribeCommand(), newTxnAbortCommand())
}

// txnFlags are the flags of all txn commands.
type txnFlags struct{ reportFlags }

// withCluster calls do, which retries by itself. Only the loss of the bootstrap broker
// makes it start again.
func (f *txnFlags) withCluster(ctx context.Context, do func(context.Context, *transactions.Cluster) error) error {
	return f.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		cluster := transactions.NewCluster(conn, f.dial)
		defer cluster.Close()
		err := do(ctx, cluster)
		if err != nil && conn.Err() == nil {
			return finalError{err}
		}
		return err
	})
}

func newTxnListCommand() *cobra.Command {
	var flags txnFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List open transactions and the partitions that they hold back",
		Long: `List the open transactions of a klamm or Kafka cluster, oldest first. In each partition,
read_committed consumers stop at the start offset. HELD counts the offsets from there to
the high watermark, including those of other producers.

  Ongoing         the producer has not ended the transaction yet
  PrepareCommit   the coordinator is writing commit markers
  PrepareAbort    the coordinator is writing abort markers
  Hanging         the partition has it open, and no coordinator will end it
  Unknown         the partition has it open, and its coordinator could not be asked

The age of the last two is counted from the timestamp of their last record. If a broker
or partition cannot be asked, the command prints the rest and exits with code 1.`,
		Example: `  klamm txn list -b localhost:9092
  klamm txn list -b localhost:9092 --json`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.printReport(cmd, printTransactions, func(ctx context.Context, c *transactions.Cluster) (*transactions.Report, error) {
				return c.List(ctx)
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func newTxnDescribeCommand() *cobra.Command {
	var flags txnFlags
	cmd := &cobra.Command{
		Use:   "describe TRANSACTIONAL_ID",
		Short: "Show the latest transaction of a transactional ID",
		Long: `Show what the coordinator knows about a transactional ID: its producer, and its latest
transaction, open or not. For each partition of an open transaction, show the offset at
which read_committed consumers stop, and how many offsets follow it.`,
		Example: `  klamm txn describe payments-1 -b localhost:9092`,
		Args:    oneArg("transactional ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTransactionalID(args[0]); err != nil {
				return err
			}
			print := func(w io.Writer, all []transactions.Transaction) error { return printTransaction(w, all[0]) }
			return flags.printReport(cmd, print, func(ctx context.Context, c *transactions.Cluster) (*transactions.Report, error) {
				return c.Describe(ctx, args[0])
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func checkTransactionalID(id string) error {
	if id == "" || len(id) > math.MaxInt16 {
		return usagef("a transactional ID has 1 to %d bytes, not %d", math.MaxInt16, len(id))
	}
	return nil
}

// printReport prints what ask returns, and fails if that is incomplete.
func (f *txnFlags) printReport(cmd *cobra.Command, print func(io.Writer, []transactions.Transaction) error,
	ask func(context.Context, *transactions.Cluster) (*transactions.Report, error),
) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	var report *transactions.Report
	err := f.withCluster(cmd.Context(), func(ctx context.Context, c *transactions.Cluster) (err error) {
		report, err = ask(ctx, c)
		return err
	})
	switch {
	case err != nil:
		return err
	case f.asJSON:
		err = writeJSON(cmd.OutOrStdout(), report)
	case len(report.Transactions) > 0:
		err = print(cmd.OutOrStdout(), report.Transactions)
	case len(report.Problems) == 0:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "no open transactions")
	}
	if err != nil || len(report.Problems) == 0 {
		return err
	}
	text := "the result is incomplete:"
	for _, problem := range report.Problems {
		text += "\n  " + termsafe.Line(problem)
	}
	return errors.New(text)
}

// printTransactions prints one row for each partition of a transaction.
func printTransactions(w io.Writer, all []transactions.Transaction) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "AGE\tSTATE\tTRANSACTIONAL ID\tPRODUCER\tTOPIC\tPARTITION\tSTART OFFSET\tHELD")
	var hanging *transactions.Partition
	for _, t := range all {
		head := fmt.Sprintf("%s\t%s\t%s\t%d", milliseconds(t.AgeMs), t.State, transactionalID(t), t.ProducerID)
		if len(t.Partitions) == 0 {
			fmt.Fprintf(table, "%s\t-\t-\t-\t-\n", head)
		}
		for _, p := range t.Partitions {
			fmt.Fprintf(table, "%s\t%s\n", head, partitionRow(p))
		}
		if t.State == transactions.Hanging && hanging == nil {
			hanging = &t.Partitions[0]
		}
	}
	if err := table.Flush(); err != nil || hanging == nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nTo abort the oldest hanging transaction: klamm txn abort --topic %s --partition %d --start-offset %d\n",
		hanging.Topic, hanging.Partition, hanging.StartOffset)
	return err
}

func printTransaction(w io.Writer, t transactions.Transaction) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "transactional ID\t%s\nstate\t%s\ncoordinator\t%s\n", transactionalID(t), t.State, orDash(int64(t.Coordinator)))
	fmt.Fprintf(table, "producer\t%d, epoch %d\ntimeout\t%s\nage\t%s\n", t.ProducerID, t.ProducerEpoch, milliseconds(int64(t.TimeoutMs)), milliseconds(t.AgeMs))
	if len(t.Partitions) > 0 {
		fmt.Fprintln(table, "\nTOPIC\tPARTITION\tSTART OFFSET\tHELD")
	}
	for _, p := range t.Partitions {
		fmt.Fprintln(table, partitionRow(p))
	}
	return table.Flush()
}

func partitionRow(p transactions.Partition) string {
	return fmt.Sprintf("%s\t%d\t%s\t%s", p.Topic, p.Partition, orDash(p.StartOffset), orDash(p.HeldRecords))
}

func transactionalID(t transactions.Transaction) string {
	return cmp.Or(termsafe.Line(t.TransactionalID), "-")
}

// orDash prints a number that is negative if it is not known.
func orDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

// milliseconds prints a duration that is negative if it is not known.
func milliseconds(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case ms < 0:
		return "-"
	case d >= 10*time.Second:
		return d.Round(time.Second).String()
	}
	return d.String()
}
