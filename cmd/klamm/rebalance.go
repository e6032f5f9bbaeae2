package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

const aboutPlans = `The command shows its plan and asks first, unless --yes is given. It refuses a plan that would
fill a disk. It then moves the replicas under a throttle, elects the preferred leaders, and
removes all replication throttles. The throttle must exceed the rate at which clients write to
the moving partitions. If the command is interrupted, the moves that have started go on; run it
again to complete the rest, or cancel them with klamm reassign cancel.

--save writes the plan to a file instead, for klamm reassign apply or kafka-reassign-partitions.
--save-undo writes the plan that moves the replicas back, before the first move. After an
interruption, keep that file, and run the command without --save-undo.`

func newRebalanceCommand() *cobra.Command {
	return planCommand(&cobra.Command{
		Use:   "rebalance",
		Short: "Spread replicas, bytes and leaders evenly over racks and brokers",
		Long: `Spread each partition over as many racks as possible, and even out the brokers' numbers of
replicas, their bytes and their leaders, with few moves. A broker with less than an eighth of
its disk space free loses replicas to brokers that have more free space. The plan does not
take traffic into account.

` + aboutPlans,
		Example: `  klamm cluster rebalance --dry-run
  klamm cluster rebalance --save plan.json
  klamm cluster rebalance --throttle 200MB --yes`,
		Args: noArgs,
	}, func(ctx context.Context, c *admin.Client, _ []string) (*admin.Plan, error) {
		return c.PlanRebalance(ctx)
	})
}

func newDecommissionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decommission ID...",
		Short: "Move all replicas off brokers, and remove them from the cluster",
		Long: `Move all replicas off brokers, keeping each partition spread over racks. A running broker is
cordoned, so that new topics avoid it. Once it is empty, stop it and run the command again to
unregister it. A broker that is down is emptied and unregistered in one run.

A node that is also a controller keeps its vote while it runs. In a dynamic quorum, the command
removes its vote and its registration as a controller when it unregisters the broker. Remove it
from controller.quorum.bootstrap.servers or klamm.quorum.controllers afterwards.

` + aboutPlans,
		Example: `  klamm broker decommission 4 --dry-run
  klamm broker decommission 4 --throttle 200MB --yes`,
	}
	return planCommand(cmd, func(ctx context.Context, c *admin.Client, args []string) (*admin.Plan, error) {
		ids, err := nodeIDs(cmd, args)
		if err != nil {
			return nil, err
		}
		return c.PlanDecommission(ctx, ids...)
	})
}

// executed is the result of a plan that was carried out.
type executed struct {
	*admin.Plan
	*admin.Outcome
}

// planFlags are the flags of a command that moves replicas between brokers.
type planFlags struct {
	clusterFlags
	throttle           byteRate
	planFile, undoFile string
}

func (f *planFlags) registerPlan(cmd *cobra.Command) {
	f.register(cmd)
	f.registerDryRun(cmd)
	f.throttle = 50_000_000
	cmd.Flags().Var(&f.throttle, "throttle", "bytes per second that each broker sends or receives for the moves; 0 leaves the throttles as they are")
	cmd.Flags().StringVar(&f.planFile, "save", "", "file to create with the plan, which is then not carried out")
	cmd.Flags().StringVar(&f.undoFile, "save-undo", "", "file to create with the plan that moves the replicas back")
}

// save writes the files that the flags ask for.
func (f *planFlags) save(cmd *cobra.Command, plan *admin.Plan) error {
	file := plan.File()
	if f.planFile != "" {
		if err := writeNewFile(f.planFile, file.Write); err != nil {
			return fmt.Errorf("nothing was changed: --save: %w", err)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "\nNothing was changed. To carry out the plan, run: klamm reassign apply %s\n", f.planFile)
	}
	if f.undoFile == "" {
		return nil
	}
	back, err := file.Reversed()
	if err == nil {
		err = writeNewFile(f.undoFile, back.Write)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: --save-undo: %w", err)
	}
	return nil
}

// execute shows a plan, asks, and carries it out.
func (f *planFlags) execute(ctx context.Context, cmd *cobra.Command, c *admin.Client, plan *admin.Plan) error {
	if err := checkNewFiles(cmd, "save", "save-undo"); err != nil {
		return err
	}
	if f.planFile != "" {
		if err := show(cmd, &f.clusterFlags, plan, printPlan); err != nil {
			return err
		}
		return f.save(cmd, plan)
	}
	question := "Carry out this plan?"
	if len(plan.Moves) == 0 && len(plan.Dirs) == 0 && len(plan.Leaving) == 0 {
		question = "Elect the preferred leaders, and remove replication throttles?"
	}
	if f.undoFile != "" && plan.Unchanged > 0 {
		warnf(cmd, "%s omits the %d partition(s) that are in place already, so it cannot move them back; keep the file of any earlier run", f.undoFile, plan.Unchanged)
	}
	if proceed, err := preview(cmd, &f.clusterFlags, plan, printPlan, question); !proceed {
		return err
	}
	if f.yes && f.asJSON { // preview has printed nothing
		warnOfAll(cmd, plan.Risks)
	}
	if err := f.save(cmd, plan); err != nil {
		return err
	}
	display := newMoveDisplay(cmd.ErrOrStderr(), len(plan.Moves), plan.Bytes)
	outcome, err := c.Execute(ctx, plan, admin.Execution{Throttle: int64(f.throttle), OnProgress: display.update, RemoveVoters: true})
	if display.bar.erase(); err != nil {
		return withUndoAdvice(err, f.undoFile)
	}
	return show(cmd, &f.clusterFlags, executed{plan, outcome}, printExecuted)
}

func planCommand(cmd *cobra.Command, makePlan func(context.Context, *admin.Client, []string) (*admin.Plan, error)) *cobra.Command {
	var flags planFlags
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
			plan, err := makePlan(ctx, c, args)
			if err != nil {
				return err
			}
			return flags.execute(ctx, cmd, c, plan)
		})
	}
	flags.registerPlan(cmd)
	return cmd
}

// listedMoves limits the moves in a plan's text. JSON has all.
const listedMoves = 50

func printPlan(w io.Writer, plan *admin.Plan) error {
	table := newTable(w, "BROKER", "RACK", "STATE", "REPLICAS", "LEADERS", "SIZE", "FREE")
	var notes []string
	for _, b := range plan.Brokers {
		if !b.Fenced && !b.Accepts && !slices.Contains(plan.Leaving, b.ID) {
			notes = append(notes, fmt.Sprintf("broker %d takes no new replicas until you run: klamm config unset brokers/%[1]d cordoned.log.dirs", b.ID))
		}
		table.row(b.ID, b.Rack, brokerState(b.Broker, !b.Accepts), fmt.Sprint(b.Replicas, " -> ", b.ReplicasAfter), fmt.Sprint(b.Leaders, " -> ", b.LeadersAfter),
			grammar.FormatSize(b.Bytes)+" -> "+grammar.FormatSize(b.BytesAfter), grammar.FormatSize(b.FreeBytes))
	}
	for _, v := range plan.Voters {
		notes = append(notes, v.Note)
	}
	if len(plan.Leaving) > 0 {
		notes = append(notes, fmt.Sprintf("the plan decommissions broker(s) %s: it cordons those that run, and unregisters those that are down", list(plan.Leaving)))
	}
	if plan.Unchanged > 0 {
		notes = append(notes, fmt.Sprintf("%d partition(s) of the file are in place already", plan.Unchanged))
	}
	table.notes("note", notes)
	table.notes("warning", plan.Risks)
	if len(plan.Moves) > 0 {
		table.section("TOPIC", "PARTITION", "FROM", "TO", "COPY", "STATE")
	}
	largest := slices.SortedStableFunc(slices.Values(plan.Moves), func(a, b admin.Move) int { return cmp.Compare(b.BytesToCopy(), a.BytesToCopy()) })
	for _, m := range largest[:min(len(largest), listedMoves)] {
		state := "planned"
		if m.InProgress {
			state = "in progress"
		}
		table.row(m.Topic, m.Partition, list(m.From), list(m.To), grammar.FormatSize(m.BytesToCopy()), state)
	}
	if len(largest) > listedMoves {
		fmt.Fprintf(table, "and %d smaller ones; --dry-run --json lists all\n", len(largest)-listedMoves)
	}
	printDirs(table, plan.Dirs)
	fmt.Fprintf(table, "\n%d partition(s) change, and %d replica(s) with %s are copied.\n", len(plan.Moves), plan.Copies, grammar.FormatSize(plan.Bytes))
	return table.Flush()
}

func printDirs(table table, dirs []admin.ReplicaDir) {
	if len(dirs) > 0 {
		table.section("TOPIC", "PARTITION", "BROKER", "LOG DIRECTORY", "NEW LOG DIRECTORY", "COPY")
	}
	for _, d := range dirs[:min(len(dirs), listedMoves)] {
		table.row(d.Topic, d.Partition, d.Broker, d.From, d.To, grammar.FormatSize(d.Bytes))
	}
	if len(dirs) > listedMoves {
		fmt.Fprintf(table, "and %d more; --dry-run --json lists all\n", len(dirs)-listedMoves)
	}
}

func printExecuted(w io.Writer, e executed) error {
	table := newTable(w)
	fmt.Fprintf(table, "completed %d reassignment(s)\n", len(e.Moves))
	if len(e.Dirs) > 0 {
		fmt.Fprintf(table, "put %d replica(s) into their log directories\n", len(e.Dirs))
	}
	for _, id := range e.Running {
		fmt.Fprintf(table, "broker %d is empty; stop it, and run klamm broker decommission %[1]d again to unregister it\n", id)
	}
	for _, v := range e.Voters {
		if !v.Remove {
			fmt.Fprintln(table, v.Note)
		}
	}
	for _, id := range e.RemovedVoters {
		fmt.Fprintf(table, "removed the vote of node %d; remove it from the lists of controllers in the other nodes' configuration too\n", id)
	}
	for _, id := range e.Unregistered {
		fmt.Fprintf(table, "unregistered broker %d\n", id)
	}
	table.notes("warning", e.Warnings)
	return table.Flush()
}

// moveDisplay draws a progress bar on a terminal. Elsewhere it prints a line now and then.
type moveDisplay struct {
	out     io.Writer
	moves   int
	bytes   int64
	bar     progressBar // without a writer unless out is a terminal
	printed time.Time
}

func newMoveDisplay(out io.Writer, moves int, bytes int64) *moveDisplay {
	d := &moveDisplay{out: out, moves: moves, bytes: bytes}
	if raw := termsafe.Unwrap(out); isTerminal(raw) {
		d.bar.out = raw
	}
	return d
}

func (d *moveDisplay) update(p admin.Progress) {
	text := fmt.Sprintf("%d of %d partitions, %s of %s", p.Moves, d.moves, grammar.FormatSize(p.Bytes), grammar.FormatSize(d.bytes))
	if time.Since(d.printed) >= 10*time.Second && (d.bar.out == nil || p.Waiting != "") {
		d.bar.erase()
		fmt.Fprintln(d.out, strings.TrimSuffix(text+"; "+termsafe.Line(p.Waiting), "; "))
		d.printed = time.Now()
	}
	if d.bar.out != nil {
		d.bar.draw(20, float64(p.Bytes+int64(p.Moves))/float64(max(1, d.bytes+int64(d.moves))), text)
	}
}
