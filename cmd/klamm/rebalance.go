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

const aboutPlans = `The command shows its plan and asks first, unless --yes is given. It then moves the replicas
under a throttle, elects the preferred leaders, and removes all replication throttles. If it
is interrupted, the moves that have started go on; run it again to complete the rest. The
throttle must exceed the rate at which clients write to the moving partitions.`

func newRebalanceCommand() *cobra.Command {
	return planCommand(&cobra.Command{
		Use:   "rebalance",
		Short: "Spread replicas and leaders evenly over racks and brokers",
		Long: `Spread each partition over as many racks as possible, and even out the brokers' numbers of
replicas and leaders, with few moves. Replicas are counted, not weighed by size or traffic.

` + aboutPlans,
		Example: `  klamm cluster rebalance --dry-run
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

func planCommand(cmd *cobra.Command, makePlan func(context.Context, *admin.Client, []string) (*admin.Plan, error)) *cobra.Command {
	var flags clusterFlags
	throttle := byteRate(50_000_000)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
			plan, err := makePlan(ctx, c, args)
			if err != nil {
				return err
			}
			question := "Carry out this plan?"
			if len(plan.Moves) == 0 && len(plan.Leaving) == 0 {
				question = "Elect the preferred leaders, and remove replication throttles?"
			}
			if proceed, err := preview(cmd, &flags, plan, printPlan, question); !proceed {
				return err
			}
			display := newMoveDisplay(cmd.ErrOrStderr(), plan)
			outcome, err := c.Execute(ctx, plan, admin.Execution{Throttle: int64(throttle), OnProgress: display.update})
			if display.bar.erase(); err != nil {
				return err
			}
			return show(cmd, &flags, executed{plan, outcome}, printExecuted)
		})
	}
	flags.register(cmd)
	flags.registerDryRun(cmd)
	cmd.Flags().Var(&throttle, "throttle", "bytes per second that each broker sends or receives for the moves; 0 neither sets nor removes a throttle")
	return cmd
}

// listedMoves limits the moves in a plan's text. JSON has all.
const listedMoves = 50

func printPlan(w io.Writer, plan *admin.Plan) error {
	table := newTable(w, "BROKER", "RACK", "STATE", "REPLICAS", "LEADERS")
	var notes []string
	for _, b := range plan.Brokers {
		state := brokerState(b.Broker)
		if !b.Fenced && !b.Accepts {
			state = "cordoned"
			if !slices.Contains(plan.Leaving, b.ID) {
				notes = append(notes, fmt.Sprintf("broker %d takes no new replicas until you run: klamm config unset brokers/%[1]d cordoned.log.dirs", b.ID))
			}
		}
		table.row(b.ID, b.Rack, state, fmt.Sprint(b.Replicas, " -> ", b.ReplicasAfter), fmt.Sprint(b.Leaders, " -> ", b.LeadersAfter))
	}
	table.notes("note", notes)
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
	fmt.Fprintf(table, "\n%d partition(s) change, and %d replica(s) with %s are copied.\n", len(plan.Moves), plan.Copies, grammar.FormatSize(plan.Bytes))
	return table.Flush()
}

func printExecuted(w io.Writer, e executed) error {
	table := newTable(w)
	fmt.Fprintf(table, "completed %d reassignment(s)\n", len(e.Moves))
	for _, id := range e.Running {
		fmt.Fprintf(table, "broker %d is empty; stop it, and run klamm broker decommission %[1]d again to unregister it\n", id)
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
	plan    *admin.Plan
	bar     progressBar // without a writer unless out is a terminal
	printed time.Time
}

func newMoveDisplay(out io.Writer, plan *admin.Plan) *moveDisplay {
	d := &moveDisplay{out: out, plan: plan}
	if raw := termsafe.Unwrap(out); isTerminal(raw) {
		d.bar.out = raw
	}
	return d
}

func (d *moveDisplay) update(p admin.Progress) {
	text := fmt.Sprintf("%d of %d partitions, %s of %s", p.Moves, len(d.plan.Moves), grammar.FormatSize(p.Bytes), grammar.FormatSize(d.plan.Bytes))
	if time.Since(d.printed) >= 10*time.Second && (d.bar.out == nil || p.Waiting != "") {
		d.bar.erase()
		fmt.Fprintln(d.out, strings.TrimSuffix(text+"; "+termsafe.Line(p.Waiting), "; "))
		d.printed = time.Now()
	}
	if d.bar.out != nil {
		d.bar.draw(20, float64(p.Bytes+int64(p.Moves))/float64(d.plan.Bytes+int64(len(d.plan.Moves))), text)
	}
}
