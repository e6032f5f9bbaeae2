package backupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

type restoreFlags struct {
	cli.ClusterFlags
	backup  cli.BackupFlags
	options admin.RestoreOptions
	at      string
	configs []string
}

func newRestoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore topics or a whole cluster from a backup",
		Long: `Restore topics at their offsets, with their configs and the groups' positions, into a running
cluster. Without --topic, also add the ACLs, quotas, SCRAM users and group configs that it lacks.

The command takes the newest recovery point whose objects all exist and that is atomic, which means
that it has no partial transaction. It prints its plan, and returns when all partitions are online.
It never overwrites a topic, and only reads the backup. After an interruption, run it again.
--config names the server.properties of one of this cluster's brokers.

If the backup has lost objects, --skip-topic leaves their topics out, and --accept-missing restores
all that is intact.`,
		Example: `  klamm backup restore -c server.properties --topic orders --topic payments
  klamm backup restore -c server.properties --topic prices --as prices-before --at 2h --skip-groups
  klamm backup restore -c server.properties -b new1:9092 --store q1Sh9yTnRaO3vXk0bWm2Zw --dry-run`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.parse(cmd); err != nil {
				return err
			}
			return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				plan, err := c.PlanRestore(ctx, f.options)
				if err != nil {
					return err
				}
				f.Yes = f.Yes || plan.Finished
				if proceed, err := cli.Preview(cmd, &f.ClusterFlags, plan, printRestorePlan, "Restore this?"); !proceed {
					return err
				}
				if err := plan.Run(ctx, restoreProgress(cmd, f.JSON)); err != nil {
					return err
				}
				return cli.Show(cmd, &f.ClusterFlags, plan, printRestored)
			})
		},
	}
	f.Register(cmd)
	f.RegisterDryRun(cmd)
	f.backup.Register(cmd)
	set, o := cmd.Flags(), &f.options
	set.StringVar(&f.at, "at", "", "TIME (2006-01-02T15:04:05Z) or DURATION ago (5m, 7d): use the newest recovery point up to that time")
	set.BoolVar(&o.AllowNonAtomic, "allow-non-atomic", false, "also take a point that may hold parts of transactions")
	set.StringArrayVar(&o.Topics, "topic", nil, "restore only this topic, from the newest point that has all of them (repeatable)")
	set.StringVar(&o.As, "as", "", "new name for a single --topic")
	set.StringArrayVar(&o.SkipTopics, "skip-topic", nil, "topic that is not restored (repeatable)")
	set.BoolVar(&o.AcceptMissing, "accept-missing", false, "restore what is intact of damaged topics, and list the missing offsets; downloads all records first")
	set.StringArrayVar(&f.configs, "topic-config", nil, "KEY=VALUE that overrides a config of each restored topic (repeatable)")
	set.BoolVar(&o.SkipGroups, "skip-groups", false, "restore no group's positions")
	set.StringArrayVar(&o.SkipGroup, "skip-group", nil, "group whose positions are not restored (repeatable)")
	set.BoolVar(&o.SkipACLs, "skip-acls", false, "restore no ACLs")
	set.BoolVar(&o.ForceACLs, "force-acls", false, "restore the ACLs even if they might lock out the brokers or this command")
	return cmd
}

// refuseEmpty keeps an empty shell variable from selecting a flag's default.
func refuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			return cli.Usagef("--%s is empty", name)
		}
	}
	return nil
}

func (f *restoreFlags) parse(cmd *cobra.Command) error {
	o, err := &f.options, refuseEmpty(cmd, "store", "at", "as")
	switch {
	case err != nil:
		return err
	case slices.Contains(o.Topics, ""):
		return cli.Usagef("--topic is empty")
	case slices.Contains(o.SkipTopics, ""):
		return cli.Usagef("--skip-topic is empty")
	case o.As != "" && len(o.Topics) == 0:
		return cli.Usagef("--as needs --topic")
	case o.As != "" && slices.Min(o.Topics) != slices.Max(o.Topics):
		return cli.Usagef("--as takes a single --topic")
	case o.SkipACLs && o.ForceACLs:
		return cli.Usagef("%s takes one of --skip-acls and --force-acls", cmd.CommandPath())
	case f.at != "":
		if o.At, err = grammar.Time(f.at, time.Now()); err != nil {
			return cli.Usagef("--at: %w", err)
		}
	}
	if o.Configs, err = cli.ParseAssignments(f.configs); err != nil {
		return err
	}
	node, err := f.backup.LoadNode(cmd)
	if err == nil {
		o.Node, o.Authorization, o.Store = node, node.Authorization, f.backup.Store
	}
	return err
}

func printRestorePlan(w io.Writer, p *admin.RestorePlan) error {
	table := cli.NewTable(w)
	table.Row("store", p.Store+" in "+p.URL)
	table.Row("of cluster", p.ClusterID)
	table.Row("point", pointAge(p.PointMs))
	if p.SafeUntilMs > 0 {
		table.Row("safe until", "about "+grammar.FormatTime(p.SafeUntilMs)+", if its cluster still runs")
	}
	table.Section("TOPIC", "FROM", "PARTITIONS", "REPLICAS", "MAX RECORDS", "SIZE", "OF WHICH TIERED", "RESTORE")
	for _, t := range p.Topics {
		table.Row(t.Name, t.Source, t.Partitions, t.Replicas, t.Offsets, grammar.FormatSize(t.Bytes), grammar.FormatSize(t.TieredBytes), t.State.Step())
	}
	if len(p.Groups) > 0 {
		table.Section("GROUP", "OFFSETS TO RESTORE")
	}
	for _, g := range p.Groups {
		table.Row(g.ID, g.Partitions)
	}
	if len(p.Settings) > 0 {
		table.Section("SETTINGS", "TO ADD", "EXISTING")
	}
	for _, s := range p.Settings {
		table.Row(s.Kind, s.Added, s.Existing)
	}
	printGaps(table, p.Missing)
	table.Notes("skipped point", p.Skipped)
	table.Notes("not restored", p.NotRestored)
	table.Notes("warning", p.Warnings)
	return table.Flush()
}

func printGaps(table cli.Table, gaps []admin.RestoreGap) {
	var missing, hidden []string
	for _, g := range gaps {
		missing = append(missing, fmt.Sprintf("offsets %d to %d of %s-%d: %s", g.FirstOffset, g.LastOffset, g.Topic, g.Partition, g.Reason))
		for _, txn := range g.Hidden {
			hidden = append(hidden, fmt.Sprintf("the records of producer %d at offsets %d to %d of %s-%d count as aborted, because their marker may be missing",
				txn.ProducerID, txn.FirstOffset, txn.LastOffset, g.Topic, g.Partition))
		}
	}
	table.Notes("missing", missing)
	table.Notes("hidden", hidden)
}

// restoreProgress prints a line every few seconds, and the leaders' errors once each.
func restoreProgress(cmd *cobra.Command, onlyErrors bool) func(admin.RestoreProgress) {
	const interval, maxErrors = 5 * time.Second, 20
	var printed time.Time
	seen := make(map[string]bool)
	return func(p admin.RestoreProgress) {
		for _, text := range p.Errors {
			if !seen[text] && len(seen) < maxErrors {
				seen[text] = true
				cli.Warnf(cmd, "%s", text)
			}
		}
		if !onlyErrors && (time.Since(printed) >= interval || p.LoadedPartitions == p.Partitions) {
			printed = time.Now()
			fmt.Fprintf(cmd.ErrOrStderr(), "loaded %d of %d partitions, %d of %d offsets\n", p.LoadedPartitions, p.Partitions, p.LoadedOffsets, p.Offsets)
		}
	}
}

func printRestored(w io.Writer, p *admin.RestorePlan) error {
	verb := "restored"
	if p.Finished {
		verb = "nothing was changed: an earlier run has restored"
	}
	table := cli.NewTable(w, fmt.Sprintf("%s %d topic(s) from the point of %s", verb, len(p.Topics), grammar.FormatTime(p.PointMs)))
	for _, t := range p.Topics {
		if t.Borrows() {
			table.Row("tiered topics need the backup until klamm backup status shows their restore as done")
			break
		}
	}
	printGaps(table, p.Missing)
	return table.Flush()
}
