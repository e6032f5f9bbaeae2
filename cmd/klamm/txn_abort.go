package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/transactions"
	"github.com/klamm/klamm/protocol"
)

// txnAbort is one run of klamm txn abort.
type txnAbort struct {
	txnFlags
	id          string // empty for a hanging transaction
	partition   protocol.TopicPartition
	startOffset int64
	yes         bool
}

func newTxnAbortCommand() *cobra.Command {
	var a txnAbort
	cmd := &cobra.Command{
		Use:   "abort {TRANSACTIONAL_ID | --topic T --partition P --start-offset O}",
		Short: "Abort an open or hanging transaction",
		Long: `Abort a transaction in a klamm or Kafka cluster. The command shows the transaction and
asks first, unless --yes is given.

With a transactional ID, the coordinator fences the producer and aborts the transaction in
all of its partitions. The application must then create a new producer.

With a partition and start offset from klamm txn list, the partition's leader writes an
abort marker. This is only for hanging transactions. The command refuses one that a
coordinator has open or is completing, and one whose coordinator cannot be asked.`,
		Example: `  klamm txn abort payments-1 -b localhost:9092
  klamm txn abort --topic orders --partition 3 --start-offset 1200 --yes -b localhost:9092`,
		Args: a.parse,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.run(cmd) },
	}
	a.register(cmd)
	cmd.Flags().StringVar(&a.partition.Topic, "topic", "", "topic of a hanging transaction")
	cmd.Flags().Int32Var(&a.partition.Partition, "partition", 0, "partition of a hanging transaction")
	cmd.Flags().Int64Var(&a.startOffset, "start-offset", 0, "offset of a hanging transaction's first record")
	cmd.Flags().BoolVar(&a.yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func (a *txnAbort) parse(cmd *cobra.Command, args []string) error {
	given := 0
	for _, flag := range []string{"topic", "partition", "start-offset"} {
		if cmd.Flags().Changed(flag) {
			given++
		}
	}
	switch {
	case len(args) == 1 && given == 0:
		a.id = args[0]
		if err := checkTransactionalID(a.id); err != nil {
			return err
		}
	case len(args) > 0 || given < 3:
		return usagef("%s takes either one transactional ID, or all of --topic, --partition and --start-offset", cmd.CommandPath())
	case a.partition.Partition < 0 || a.startOffset < 0:
		return usagef("--partition and --start-offset must not be negative, got %d and %d", a.partition.Partition, a.startOffset)
	}
	return a.check(cmd)
}

func (a *txnAbort) run(cmd *cobra.Command) error {
	var t transactions.Transaction
	err := a.withCluster(cmd.Context(), func(ctx context.Context, c *transactions.Cluster) (err error) {
		if a.id != "" {
			t, err = c.FindOngoing(ctx, a.id)
		} else {
			t, err = c.FindHanging(ctx, a.partition, a.startOffset)
		}
		return err
	})
	if err != nil {
		return err
	}
	abort, question := (*transactions.Cluster).Abort, "Abort this transaction and fence its producer?"
	done := fmt.Sprintf("aborted the transaction of %q and fenced its producer", a.id)
	if a.id == "" {
		abort, question = (*transactions.Cluster).AbortHanging, "Abort this transaction?"
		done = fmt.Sprintf("aborted the transaction of producer %d at offset %d of %s", t.ProducerID, a.startOffset, a.partition)
	}
	if !a.yes {
		if err := printTransaction(cmd.ErrOrStderr(), t); err != nil {
			return err
		}
		if !confirm(cmd, question) {
			return errors.New("nothing was aborted; answer y, or pass --yes")
		}
	}
	attempts := 0
	err = a.withCluster(cmd.Context(), func(ctx context.Context, c *transactions.Cluster) error {
		if attempts++; attempts > 1 {
			// A new attempt could not tell the first one's abort from another end.
			return errors.New("the connection was lost during the abort; check the result with klamm txn list")
		}
		return abort(c, ctx, t)
	})
	if err != nil {
		return err
	}
	if a.asJSON {
		return writeJSON(cmd.OutOrStdout(), map[string]transactions.Transaction{"aborted": t})
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), done)
	return err
}

// confirm asks a question on standard error. The end of the input or a signal means no.
func confirm(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	lines := make(chan string, 1)
	// A read of standard input cannot be interrupted. After a signal it ends with the process.
	go func() {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		lines <- line
	}()
	var line string
	select {
	case line = <-lines:
	case <-cmd.Context().Done():
	}
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(cmd.ErrOrStderr())
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes"
}
