package groupcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// txnAbort is one run of klamm txn abort.
type txnAbort struct {
	cli.ClusterFlags
	id          string // empty for a hanging transaction
	partition   protocol.TopicPartition
	startOffset int64
}

func newTxnAbortCommand() *cobra.Command {
	var a txnAbort
	cmd := &cobra.Command{
		Use:   "abort {TRANSACTIONAL_ID | TOPIC/PARTITION --start-offset OFFSET}",
		Short: "Abort an open or hanging transaction",
		Long: `Abort a transaction in a klamm or Kafka cluster. The command shows the transaction and
asks first, unless --yes is given.

With a transactional ID, the coordinator fences the producer and aborts the transaction in
all of its partitions. The application must then create a new producer.

With a partition and start offset from klamm txn list, the partition's leader writes an
abort marker. This is only for hanging transactions. The command refuses one that a
coordinator has open or is completing, and one whose coordinator cannot be asked.`,
		Example: `  klamm txn abort payments-1 -b localhost:9092
  klamm txn abort orders/3 --start-offset 1200 --yes -b localhost:9092`,
		Args: a.parse,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *admin.Client) error { return a.run(ctx, cmd, c) })
		},
	}
	a.Register(cmd)
	cmd.Flags().StringVarP(&a.partition.Topic, "topic", "t", "", "topic of a hanging transaction")
	cmd.Flags().Int32VarP(&a.partition.Partition, "partition", "p", 0, "partition of a hanging transaction")
	cmd.Flags().Var((*cli.OffsetValue)(&a.startOffset), "start-offset", "offset of a hanging transaction's first record")
	a.RegisterDryRun(cmd)
	return cmd
}

func (a *txnAbort) parse(cmd *cobra.Command, args []string) (err error) {
	a.partition.Topic = cli.WholeTopic(a.partition.Topic)
	given := 0
	for _, flag := range []string{"topic", "partition", "start-offset"} {
		if cmd.Flags().Changed(flag) {
			given++
		}
	}
	if len(args) == 1 && given == 1 && cmd.Flags().Changed("start-offset") {
		if a.partition.Topic, a.partition.Partition, err = grammar.Partition(args[0]); err == nil {
			args, given = nil, 3
		}
	}
	switch {
	case len(args) == 1 && given == 0:
		a.id = args[0]
		if err := checkTransactionalID(a.id); err != nil {
			return err
		}
	case len(args) > 0 || given < 3:
		return cli.Usagef("%s takes either one transactional ID, or all of --topic, --partition and --start-offset, or a partition such as orders/0 and --start-offset", cmd.CommandPath())
	case a.partition.Partition < 0 || a.startOffset < 0:
		return cli.Usagef("--partition and --start-offset must not be negative, got %d and %d", a.partition.Partition, a.startOffset)
	}
	return nil
}

func (a *txnAbort) run(ctx context.Context, cmd *cobra.Command, c *admin.Client) (err error) {
	var t admin.Transaction
	if a.id != "" {
		a.id = c.ResolveTransactionalID(ctx, a.id)
		t, err = c.OngoingTransaction(ctx, a.id)
	} else {
		t, err = c.HangingTransaction(ctx, a.partition, a.startOffset)
	}
	if err != nil {
		return err
	}
	if a.DryRun {
		return cli.Show(cmd, &a.ClusterFlags, t, printTransaction)
	}
	question := "Abort this transaction and fence its producer?"
	done := fmt.Sprintf("aborted the transaction of %q and fenced its producer", a.id)
	if a.id == "" {
		question = "Abort this transaction?"
		done = fmt.Sprintf("aborted the transaction of producer %d at offset %d of %s", t.ProducerID, a.startOffset, a.partition)
	}
	if !a.Yes {
		if err := printTransaction(cmd.ErrOrStderr(), t); err != nil {
			return err
		}
		if !a.Confirm(cmd, question) {
			return errors.New("nothing was aborted; answer y, or pass --yes")
		}
	}
	if err := c.AbortTransaction(ctx, t); err != nil {
		return err
	}
	if a.JSON {
		return cli.WriteJSON(cmd.OutOrStdout(), map[string]admin.Transaction{"aborted": t})
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), done)
	return err
}
