package plans

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

// listedMoves limits the moves in a plan's text. JSON has all.
const listedMoves = 50

func printPlan(w io.Writer, plan *admin.Plan) error {
	table := cli.NewTable(w, "BROKER", "RACK", "STATE", "REPLICAS", "LEADERS", "SIZE", "FREE")
	var notes []string
	for _, b := range plan.Brokers {
		if !b.Fenced && !b.Accepts && !slices.Contains(plan.Leaving, b.ID) {
			notes = append(notes, fmt.Sprintf("broker %d takes no new replicas until you run: klamm config unset brokers/%[1]d cordoned.log.dirs", b.ID))
		}
		table.Row(b.ID, b.Rack, cli.BrokerState(b.Broker, !b.Accepts), fmt.Sprint(b.Replicas, " -> ", b.ReplicasAfter), fmt.Sprint(b.Leaders, " -> ", b.LeadersAfter),
			grammar.FormatSize(b.Bytes)+" -> "+grammar.FormatSize(b.BytesAfter), grammar.FormatSize(b.FreeBytes))
	}
	for _, v := range plan.Voters {
		notes = append(notes, v.Note)
	}
	if len(plan.Leaving) > 0 {
		notes = append(notes, fmt.Sprintf("the plan decommissions broker(s) %s: it cordons those that run, and unregisters those that are down", cli.FormatIDs(plan.Leaving)))
	}
	if plan.Unchanged > 0 {
		notes = append(notes, fmt.Sprintf("%d partition(s) of the file are in place already", plan.Unchanged))
	}
	table.Notes("note", notes)
	table.Notes("warning", plan.Risks)
	if len(plan.Moves) > 0 {
		table.Section("TOPIC", "PARTITION", "FROM", "TO", "COPY", "STATE")
	}
	largest := slices.SortedStableFunc(slices.Values(plan.Moves), func(a, b admin.Move) int { return cmp.Compare(b.BytesToCopy(), a.BytesToCopy()) })
	for _, m := range largest[:min(len(largest), listedMoves)] {
		state := "planned"
		if m.InProgress {
			state = "in progress"
		}
		table.Row(m.Topic, m.Partition, cli.FormatIDs(m.From), cli.FormatIDs(m.To), grammar.FormatSize(m.BytesToCopy()), state)
	}
	if len(largest) > listedMoves {
		fmt.Fprintf(table, "and %d smaller ones; --dry-run --json lists all\n", len(largest)-listedMoves)
	}
	printDirs(table, plan.Dirs)
	fmt.Fprintf(table, "\n%d partition(s) change, and %d replica(s) with %s are copied.\n", len(plan.Moves), plan.Copies, grammar.FormatSize(plan.Bytes))
	return table.Flush()
}

func printDirs(table cli.Table, dirs []admin.ReplicaDir) {
	if len(dirs) > 0 {
		table.Section("TOPIC", "PARTITION", "BROKER", "LOG DIRECTORY", "NEW LOG DIRECTORY", "COPY")
	}
	for _, d := range dirs[:min(len(dirs), listedMoves)] {
		table.Row(d.Topic, d.Partition, d.Broker, d.From, d.To, grammar.FormatSize(d.Bytes))
	}
	if len(dirs) > listedMoves {
		fmt.Fprintf(table, "and %d more; --dry-run --json lists all\n", len(dirs)-listedMoves)
	}
}

func printExecuted(w io.Writer, e executed) error {
	table := cli.NewTable(w)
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
	table.Notes("warning", e.Warnings)
	return table.Flush()
}
