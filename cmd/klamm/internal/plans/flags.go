package plans

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// Help is the part of a command's help that explains Flags.
const Help = `The command shows its plan and asks first, unless --yes is given. It refuses a plan that would
fill a disk. It then moves the replicas under a throttle, elects the preferred leaders, and
removes all replication throttles. The throttle must exceed the rate at which clients write to
the moving partitions. If the command is interrupted, the moves that have started go on; run it
again to complete the rest, or cancel them with klamm partition reassign cancel.

--save writes the plan to a file instead, for klamm partition reassign apply or kafka-reassign-partitions.
--save-undo writes the plan that moves the replicas back, before the first move. After an
interruption, keep that file, and run the command without --save-undo.`

// executed is the result of a plan that was carried out.
type executed struct {
	*admin.Plan
	*admin.Outcome
}

// Flags are the flags of a command that moves replicas between brokers.
type Flags struct {
	cli.ClusterFlags
	throttle           cli.ByteRate
	planFile, undoFile string
}

// RegisterPlan adds the flags of the cluster, of the confirmation and of the plan.
func (f *Flags) RegisterPlan(cmd *cobra.Command) {
	f.Register(cmd)
	f.RegisterDryRun(cmd)
	f.throttle = 50_000_000
	cmd.Flags().Var(&f.throttle, "throttle", "bytes per second that each broker sends or receives for the moves; 0 leaves the throttles as they are")
	cmd.Flags().StringVar(&f.planFile, "save", "", "file to create with the plan, which is then not carried out")
	cmd.Flags().StringVar(&f.undoFile, "save-undo", "", "file to create with the plan that moves the replicas back")
}

// save writes the files that the flags ask for.
func (f *Flags) save(cmd *cobra.Command, plan *admin.Plan) error {
	file := plan.File()
	if f.planFile != "" {
		if err := cli.WriteNewFile(f.planFile, file.Write); err != nil {
			return fmt.Errorf("nothing was changed: --save: %w", err)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "\nNothing was changed. To carry out the plan, run: klamm partition reassign apply %s\n", f.planFile)
	}
	if f.undoFile == "" {
		return nil
	}
	back, err := file.Reversed()
	if err == nil {
		err = cli.WriteNewFile(f.undoFile, back.Write)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: --save-undo: %w", err)
	}
	return nil
}

// Execute shows a plan, asks, and carries it out.
func (f *Flags) Execute(ctx context.Context, cmd *cobra.Command, c *admin.Client, plan *admin.Plan) error {
	if err := cli.CheckNewFiles(cmd, "save", "save-undo"); err != nil {
		return err
	}
	if f.planFile != "" {
		if err := cli.Show(cmd, &f.ClusterFlags, plan, printPlan); err != nil {
			return err
		}
		return f.save(cmd, plan)
	}
	question := "Carry out this plan?"
	if len(plan.Moves) == 0 && len(plan.Dirs) == 0 && len(plan.Leaving) == 0 {
		question = "Elect the preferred leaders, and remove replication throttles?"
	}
	if f.undoFile != "" && plan.Unchanged > 0 {
		cli.Warnf(cmd, "%s omits the %d partition(s) that are in place already, so it cannot move them back; keep the file of any earlier run", f.undoFile, plan.Unchanged)
	}
	if proceed, err := cli.Preview(cmd, &f.ClusterFlags, plan, printPlan, question); !proceed {
		return err
	}
	if f.Yes && f.JSON { // Preview has printed nothing
		cli.WarnOfAll(cmd, plan.Risks)
	}
	if err := f.save(cmd, plan); err != nil {
		return err
	}
	display := NewDisplay(cmd.ErrOrStderr(), len(plan.Moves), plan.Bytes)
	outcome, err := c.Execute(ctx, plan, admin.Execution{Throttle: int64(f.throttle), OnProgress: display.Update, RemoveVoters: true})
	display.Erase()
	if err != nil {
		return cli.WithUndoAdvice(err, f.undoFile)
	}
	return cli.Show(cmd, &f.ClusterFlags, executed{plan, outcome}, printExecuted)
}
