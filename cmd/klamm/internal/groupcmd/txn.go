package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// NewTxn returns the command klamm txn.
func NewTxn() *cobra.Command {
	return cli.Group("txn", "Inspect and abort transactions", newTxnListCommand(), newTxnDescribeCommand(), newTxnAbortCommand())
}

func newTxnListCommand() *cobra.Command {
	var flags cli.ClusterFlags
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

The age of a Hanging or Unknown transaction is counted from the timestamp of its last record.
If a broker or partition does not respond, the command prints the other transactions and
exits with code 1.`,
		Example: `  klamm txn list -b localhost:9092
  klamm txn list -b localhost:9092 --json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printTransactionReport(cmd, &flags, printTransactions, func(ctx context.Context, c *admin.Client) (*admin.TransactionReport, error) {
				return c.Transactions(ctx)
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func newTxnDescribeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "describe TRANSACTIONAL_ID",
		Short: "Show the latest transaction of a transactional ID",
		Long: `Show what the coordinator knows about a transactional ID: its producer, and its latest
transaction, open or not. For each partition of an open transaction, show the offset at
which read_committed consumers stop, and how many offsets follow it.`,
		Example: `  klamm txn describe payments-1 -b localhost:9092`,
		Args:    cli.OneArg("transactional ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTransactionalID(args[0]); err != nil {
				return err
			}
			print := func(w io.Writer, all []admin.Transaction) error { return printTransaction(w, all[0]) }
			return printTransactionReport(cmd, &flags, print, func(ctx context.Context, c *admin.Client) (*admin.TransactionReport, error) {
				return c.Transaction(ctx, c.ResolveTransactionalID(ctx, args[0]))
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func checkTransactionalID(id string) error {
	if id == "" || len(id) > math.MaxInt16 {
		return cli.Usagef("a transactional ID has 1 to %d bytes, not %d", math.MaxInt16, len(id))
	}
	return nil
}

// printTransactionReport prints what ask returns, and fails if that is incomplete.
func printTransactionReport(cmd *cobra.Command, f *cli.ClusterFlags, print func(io.Writer, []admin.Transaction) error,
	ask func(context.Context, *admin.Client) (*admin.TransactionReport, error),
) error {
	var report *admin.TransactionReport
	err := f.WithClient(cmd, func(ctx context.Context, c *admin.Client) (err error) {
		report, err = ask(ctx, c)
		return err
	})
	switch {
	case err != nil:
		return err
	case f.JSON:
		err = cli.WriteJSON(cmd.OutOrStdout(), report)
	case len(report.Transactions) > 0:
		err = print(cmd.OutOrStdout(), report.Transactions)
	case len(report.Problems) == 0:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "no open transactions")
	}
	return errors.Join(err, cli.Incomplete(report.Problems))
}

// printTransactions prints one row for each partition of a transaction.
func printTransactions(w io.Writer, all []admin.Transaction) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "AGE\tSTATE\tTRANSACTIONAL ID\tPRODUCER\tTOPIC\tPARTITION\tSTART OFFSET\tHELD")
	var hanging *admin.TransactionPartition
	for _, t := range all {
		head := fmt.Sprintf("%s\t%s\t%s\t%d", cli.FormatMillis(t.AgeMs), t.State, transactionalID(t), t.ProducerID)
		if len(t.Partitions) == 0 {
			fmt.Fprintf(table, "%s\t-\t-\t-\t-\n", head)
		}
		for _, p := range t.Partitions {
			fmt.Fprintf(table, "%s\t%s\n", head, partitionRow(p))
		}
		if t.State == admin.TransactionHanging && hanging == nil {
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

func printTransaction(w io.Writer, t admin.Transaction) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "transactional ID\t%s\nstate\t%s\ncoordinator\t%s\n", transactionalID(t), t.State, cli.OrDash(int64(t.Coordinator)))
	fmt.Fprintf(table, "producer\t%d, epoch %d\ntimeout\t%s\nage\t%s\n", t.ProducerID, t.ProducerEpoch, cli.FormatMillis(int64(t.TimeoutMs)), cli.FormatMillis(t.AgeMs))
	if len(t.Partitions) > 0 {
		fmt.Fprintln(table, "\nTOPIC\tPARTITION\tSTART OFFSET\tHELD")
	}
	for _, p := range t.Partitions {
		fmt.Fprintln(table, partitionRow(p))
	}
	return table.Flush()
}

func partitionRow(p admin.TransactionPartition) string {
	return fmt.Sprintf("%s\t%d\t%s\t%s", p.Topic, p.Partition, cli.OrDash(p.StartOffset), cli.OrDash(p.HeldRecords))
}

func transactionalID(t admin.Transaction) string {
	return cmp.Or(termsafe.Line(t.TransactionalID), "-")
}
