package groupcmd

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/wire/explain"
)

// groupReport formats the history of a group.
type groupReport struct{ *admin.GroupHistory }

// printGroupHistory ends with what the group waits for, so that a long history does not hide it.
func printGroupHistory(w io.Writer, history *admin.GroupHistory) error {
	r := groupReport{history}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "group\t%s\ntype\t%s\nstate\t%s\n", termsafe.Line(r.ID), termsafe.Line(r.Type), termsafe.Line(r.State))
	fmt.Fprintf(table, "%s\t%d\nmembers\t%d\n", r.epochName(), r.Epoch, r.Members)
	fmt.Fprintf(table, "coordinator\tbroker %d, since %s\n", r.Coordinator, r.moment(r.Since))
	if len(r.Rebalances) == 0 {
		fmt.Fprintln(table, "\nNo rebalances since then.")
	}
	for _, rebalance := range r.Rebalances {
		r.printRebalance(table, rebalance)
	}
	if len(r.Waiting) > 0 {
		fmt.Fprintln(table, "\nThe group is waiting for")
	}
	for _, wait := range r.Waiting {
		fmt.Fprintf(table, "  %s\n", r.waitLine(wait))
	}
	if r.OmittedWaiting > 0 {
		fmt.Fprintf(table, "  and %d more\n", r.OmittedWaiting)
	}
	return table.Flush()
}

func (r *groupReport) epochName() string {
	if r.Type == "classic" {
		return "generation"
	}
	return "epoch"
}

func (r *groupReport) printRebalance(w io.Writer, rebalance explain.Rebalance) {
	fmt.Fprintf(w, "\nRebalance at %s: ", r.moment(rebalance.Started))
	if rebalance.Ended.IsZero() {
		fmt.Fprintln(w, "in progress")
	} else {
		fmt.Fprintf(w, "took %s, %s %d, members %d\n", elapsed(rebalance.Started, rebalance.Ended), r.epochName(), rebalance.Epoch, rebalance.Members)
	}
	for i, e := range rebalance.Events {
		when, text := "cause", memberText(e.Member)
		if i > 0 {
			when = "+" + elapsed(rebalance.Started, e.Time)
		}
		if text != "" && e.Detail != "" {
			text += ": "
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\n", when, termsafe.Line(string(e.Cause)), text+termsafe.Line(e.Detail))
		if i == 0 && rebalance.OmittedEvents > 0 {
			fmt.Fprintf(w, "  ...\t%d more\tnot kept\n", rebalance.OmittedEvents)
		}
	}
}

func (r *groupReport) waitLine(wait explain.Wait) string {
	line := termsafe.Line(wait.For)
	if wait.Member != nil {
		line = "member " + memberText(wait.Member) + " " + line
	}
	if !wait.Deadline.IsZero() {
		line += ", at most " + elapsed(r.Now, wait.Deadline) + " longer"
	}
	return line
}

func (r *groupReport) moment(t time.Time) string {
	return fmt.Sprintf("%s (%s ago)", t.UTC().Format(time.DateTime), elapsed(t, r.Now))
}

func elapsed(from, to time.Time) string { return cli.FormatMillis(max(to.Sub(from).Milliseconds(), 0)) }

// memberText is empty for no member.
func memberText(m *explain.Member) string {
	if m == nil {
		return ""
	}
	instance := ""
	if m.InstanceID != "" {
		instance = "instance " + termsafe.Line(m.InstanceID) + ", "
	}
	return fmt.Sprintf("%s (%sclient %s at %s)", termsafe.Line(m.ID), instance, termsafe.Line(m.ClientID), termsafe.Line(m.Host))
}
