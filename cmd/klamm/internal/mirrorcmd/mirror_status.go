package mirrorcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func newMirrorStatusCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "status [NAME]",
		Short: "Show the lag and the problems of mirrors",
		Long: `Show the topics of one mirror, or of all. LAG counts the source's offsets that are not copied yet.
BEHIND is the time since a topic last had all of the source's records. A question mark means unknown.
During the first copy, the command shows the progress and an estimate of the time left.

The exit code is 1 if a mirror has a problem. The JSON has each partition. It is an object with a
name, and an array without one.`,
		Example: `  klamm mirror status
  klamm mirror status old --json`,
		SuggestFor: []string{"list", "describe"},
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.WrongArgs(cmd)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) (err error) {
				all := make([]*admin.Mirror, 1)
				if len(args) == 0 {
					all, err = c.Mirrors(ctx)
				} else {
					all[0], err = c.Mirror(ctx, args[0])
				}
				if err == nil {
					err = cli.ShowSeveral(cmd, &flags, all, len(args), printMirrors)
				}
				if err == nil && slices.ContainsFunc(all, func(m *admin.Mirror) bool { return !m.IsHealthy() }) {
					return cli.ExitCode(1)
				}
				return err
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func printMirrors(w io.Writer, all []*admin.Mirror) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "There is no mirror.")
		return err
	}
	return cli.PrintEach(printMirror)(w, all)
}

func printMirror(w io.Writer, m *admin.Mirror) error {
	paused := ""
	if m.Paused {
		paused = " It is paused."
	}
	fmt.Fprintln(w, termsafe.Line(fmt.Sprintf("Mirror %s of cluster %s has the patterns '%s' for topics and '%s' for groups.%s", m.Name, m.SourceClusterID, m.TopicPattern, m.GroupPattern, paused)))
	table := cli.NewTable(w, "TOPIC", "STATE", "LAG", "BEHIND", "PROBLEM")
	copying, problems := false, m.Problems
	live, kept := splitKept(m.Topics)
	for _, t := range slices.Concat(live, kept) {
		lag, behind, problem := cli.OrUnknown(t.Lag), roughly(t.BehindMs), ""
		if t.State == string(mirrorstate.Promoted) || t.SourceDeleted {
			lag, behind = "", ""
		}
		if len(t.Problems) > 0 {
			problem, problems = t.Problems[0], slices.Concat(problems, t.Problems[1:])
		}
		copying = copying || t.State != string(mirrorstate.Promoted)
		table.Row(t.Name, m.Stage(t), lag, behind, problem)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(m.TopicConfigs)) {
		fmt.Fprintln(w, termsafe.Line(fmt.Sprintf("All topics get %s=%s instead of the source's value.", key, m.TopicConfigs[key])))
	}
	if len(kept) > 0 {
		fmt.Fprintf(w, "The source has deleted %d topic(s). Their copies may lack the last records, and are kept until you delete them.\n", len(kept))
	}
	if m.HiddenTopics > 0 {
		fmt.Fprintf(w, "The principal may not describe %d more topic(s).\n", m.HiddenTopics)
	}
	switch p := m.FirstCopy; {
	case p == nil:
	case p.Copied == p.Total:
		fmt.Fprintf(w, "The first copy of %d topic(s) has all records. It ends once they are replicated and their transactions have ended.\n", p.Topics)
	case p.Total < 0 || p.LeftMs < 0:
		fmt.Fprintf(w, "The first copy of %d topic(s) has %d of %s offsets. Their group offsets follow afterwards.\n", p.Topics, p.Copied, cli.OrUnknown(p.Total))
	default:
		fmt.Fprintf(w, "The first copy of %d topic(s) is at %d%%, with %s/s and about %s left. Their group offsets follow afterwards.\n",
			p.Topics, int(100*float64(p.Copied)/float64(p.Total)), grammar.FormatSize(m.BytesPerSecond), roughly(p.LeftMs))
	}
	if copying && m.GroupPattern != "" {
		fmt.Fprintln(w, offsetsAge(m.OffsetsAgeMs))
	}
	if m.Waiting != "" {
		table.Notes("newer group offsets wait", []string{m.Waiting})
	}
	table.Notes("problem", problems)
	return table.Flush()
}

// keptState is what the tables show for a topic that the source has deleted.
const keptState = "kept"

// splitKept separates the topics that the source has deleted, which the tables list last.
func splitKept(topics []*admin.MirrorTopic) (live, kept []*admin.MirrorTopic) {
	for _, t := range topics {
		if t.SourceDeleted {
			kept = append(kept, t)
		} else {
			live = append(live, t)
		}
	}
	return live, kept
}

func offsetsAge(ms int64) string {
	if ms < 0 {
		return "The age of the group offsets is unknown."
	}
	return fmt.Sprintf("Group offsets are %s old.", roughly(ms))
}

// roughly prints a duration that is negative if it is unknown.
func roughly(ms int64) string {
	switch {
	case ms < 0:
		return "?"
	case ms < 1000:
		return fmt.Sprintf("%.1fs", float64(ms)/1000)
	}
	return saturate.Millis(ms).Round(time.Second).String()
}
