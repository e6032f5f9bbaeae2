package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

type resetFlags struct {
	cli.ClusterFlags
	reset               admin.OffsetReset
	to                  string
	topics              []string
	fromFile, fromGroup string
	all, ignoreTopicIDs bool
	undoFile            string

	saved *admin.SavedOffsets // of --from-file
}

func newResetOffsetsCommand() *cobra.Command {
	var flags resetFlags
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP {--to POSITION | --shift-by N | --from-file FILE | --from-group GROUP}",
		Short: "Move, copy or restore the offsets of a group that has no members",
		Long: `Move the offsets of a group that has no members. The command shows the old and new offsets
and asks first, unless --yes is given. --save-undo keeps the old ones in a file.

--to takes start, end, an offset, -N for N offsets before the end, a time such as
2026-01-31T12:00:00Z, or a duration such as 15m. An offset outside a partition's log becomes
its nearest end, and the plan marks it as clamped.

Without --topic, the command moves the offsets that the group has. With --topic, it also sets
offsets that the group lacks, and creates the group if it does not exist.

--from-group copies the offsets of another group. --from-file restores those in a file of klamm
group save-offsets, or in the CSV of kafka-consumer-groups --export. With a file, you can name
several groups or pass --all, and --from-group chooses one of the file's groups as the source.

A copy or a restore creates the group if it is missing, and --topic limits it to some topics. The
command refuses a topic that was created again after its offsets were saved. It skips a partition
that does not exist, and then exits with code 1.`,
		Example: `  klamm group reset-offsets billing --to start --dry-run
  klamm group reset-offsets billing --to 2h --topic orders --save-undo billing.json
  klamm group reset-offsets billing --shift-by 1 --topic orders/3 --yes
  klamm group reset-offsets billing --from-file billing.json
  klamm group reset-offsets billing-v2 --from-group billing`,
		ValidArgsFunction: cli.CompleteFirst(flags.CompleteGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.parse(cmd, args); err != nil {
				return err
			}
			return flags.WithTopics(cmd, flags.topics, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				plans, err := flags.plan(ctx, cmd, c, args, topics)
				if err != nil {
					return err
				}
				return flags.commit(ctx, cmd, c, plans, len(args) == 1)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	set := cmd.Flags()
	set.StringVar(&flags.to, "to", "", "position to which the offsets move")
	set.Var((*cli.OffsetValue)(&flags.reset.Shift), "shift-by", "number of offsets to move forward; a negative number moves back")
	set.StringVar(&flags.fromFile, "from-file", "", "file with saved offsets, or - for standard input")
	set.StringVar(&flags.fromGroup, "from-group", "", "group whose offsets are copied, from the cluster or from the file")
	set.BoolVar(&flags.all, "all", false, "with --from-file: restore all groups of the file")
	set.BoolVar(&flags.ignoreTopicIDs, "ignore-topic-ids", false, "with --from-file: accept topics that have other IDs, such as restored ones")
	set.StringVar(&flags.undoFile, "save-undo", "", "file to create with the old offsets, for --from-file")
	set.StringArrayVarP(&flags.topics, "topic", "t", nil, "TOPIC, or TOPIC/PARTITION[,PARTITION...] (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc("topic", flags.CompleteTopics) // the flags exist
	_ = cmd.RegisterFlagCompletionFunc("from-group", flags.CompleteGroups)
	return cmd
}

// parse checks the command line, and reads the file.
func (f *resetFlags) parse(cmd *cobra.Command, args []string) (err error) {
	given := cmd.Flags().Changed
	sources := slices.DeleteFunc([]bool{given("to"), given("shift-by"), given("from-file") || given("from-group")}, func(set bool) bool { return !set })
	switch several := given("from-file") && !given("from-group"); {
	case !several && f.all, !given("from-file") && f.ignoreTopicIDs:
		return cli.Usagef("--all and --ignore-topic-ids apply only to --from-file, and --all excludes --from-group")
	case !several && len(args) != 1:
		return cli.OneArg("group ID")(cmd, args)
	case f.all == (len(args) > 0):
		return cli.Usagef("%s --from-file takes either groups or --all", cmd.CommandPath())
	case len(sources) != 1:
		return cli.Usagef("%s takes one of --to and --shift-by, or else --from-file or --from-group; see %[1]s --help", cmd.CommandPath())
	case given("from-group") && f.fromGroup == "":
		return cli.Usagef("--from-group is empty")
	case given("from-file"):
		if f.saved, err = cli.ReadInput(cmd, f.fromFile, admin.ReadOffsets); err != nil {
			return err
		}
		if f.saved.Groups[0].ID == "" && (len(args) != 1 || given("from-group")) {
			return cli.Usagef("%s names no groups, so it takes one group to restore, and no --from-group", f.fromFile)
		}
	case given("to"):
		position, err := admin.ParsePosition(f.to, time.Now())
		f.reset.To = &position
		if err != nil {
			return cli.Usagef("--to: %w", err)
		}
	}
	return cli.CheckNewFiles(cmd, "save-undo")
}

// plan returns a plan for each group. It fails if any group cannot be planned.
func (f *resetFlags) plan(ctx context.Context, cmd *cobra.Command, c *admin.Client, args []string, topics map[string][]int32) (plans []*admin.OffsetPlan, _ error) {
	ids, err := c.ResolveGroups(ctx, args...)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if err := f.checkNoPattern(ctx, cmd, c, id); err != nil {
			return nil, err
		}
	}
	if f.saved == nil && f.fromGroup == "" {
		f.reset.Group, f.reset.Topics = ids[0], topics
		plan, err := c.PlanOffsetReset(ctx, f.reset)
		return []*admin.OffsetPlan{plan}, err
	}
	if f.all {
		ids = f.savedIDs()
	}
	var errs []error
	for _, id := range ids {
		source, err := f.source(ctx, c, id)
		if err != nil {
			return nil, err
		}
		own := topics
		if f.all && len(topics) > 0 { // few groups have all of the topics
			if own = savedAmong(topics, source); len(own) == 0 {
				continue
			}
		}
		plan, err := c.PlanOffsetRestore(ctx, admin.OffsetRestore{Group: id, From: source, Topics: own, IgnoreTopicIDs: f.ignoreTopicIDs})
		plans, errs = append(plans, plan), append(errs, err)
	}
	if len(plans) == 0 {
		return nil, fmt.Errorf("%s has no offsets in these topics", f.fromFile)
	}
	return plans, errors.Join(errs...)
}

// checkNoPattern finds the ID of a missing group that was probably meant as a pattern. Scripts may
// create such a group with --to or --shift-by, so they get only a warning.
func (f *resetFlags) checkNoPattern(ctx context.Context, cmd *cobra.Command, c *admin.Client, id string) error {
	if !grammar.IsGlob(id) || (f.saved != nil && slices.Contains(f.savedIDs(), id)) {
		return nil
	}
	matches, _ := c.MatchGroups(ctx, []string{id}, false) // the reset itself needs no list of groups
	if matches == nil || len(matches.Patterns) == 0 || len(matches.IDs) == 0 {
		return nil
	}
	mistake := fmt.Sprintf("no group has the ID %q, and reset-offsets takes no pattern, so it does not change the %d group(s) that match, such as %q", id, len(matches.IDs), matches.IDs[0])
	switch {
	case f.saved != nil || f.fromGroup != "":
		return cli.Usagef("%s; name each group", mistake)
	case !f.Yes && !f.DryRun:
		return cli.Usagef("%s; name each group, or pass --yes to create a group with this ID", mistake)
	}
	cli.Warnf(cmd, "%s", mistake)
	return nil
}

// savedAmong returns those of the topics in which a group has a saved offset.
func savedAmong(topics map[string][]int32, g admin.SavedGroup) map[string][]int32 {
	own := make(map[string][]int32)
	for _, o := range g.Partitions {
		if partitions, ok := topics[o.Topic]; ok {
			own[o.Topic] = partitions
		}
	}
	return own
}

func (f *resetFlags) savedIDs() (ids []string) {
	for _, g := range f.saved.Groups {
		ids = append(ids, g.ID)
	}
	return ids
}

// listedGroups limits the groups of a file that an error names.
const listedGroups = 5

// source returns the offsets that a group is to get.
func (f *resetFlags) source(ctx context.Context, c *admin.Client, target string) (none admin.SavedGroup, _ error) {
	if f.saved != nil {
		wanted := cmp.Or(f.fromGroup, target)
		for _, id := range []string{wanted, grammar.Name(wanted, "group")} {
			if g, ok := f.saved.Group(id); ok {
				return g, nil
			}
		}
		var names []string
		for _, id := range f.savedIDs()[:min(len(f.saved.Groups), listedGroups)] {
			names = append(names, strconv.Quote(id))
		}
		return none, fmt.Errorf("%s has no offsets of group %q, but those of %d other(s), such as %s; --from-group takes another group's",
			f.fromFile, wanted, len(f.saved.Groups), strings.Join(names, ", "))
	}
	id, err := c.ResolveGroup(ctx, f.fromGroup)
	if err != nil {
		return none, err
	}
	if id == target {
		return none, cli.Usagef("--from-group names the group that is to be changed")
	}
	saved, err := c.SaveOffsets(ctx, id)
	if err != nil {
		return none, err
	}
	return saved.Groups[0], nil
}

// commit shows the plans, asks once, and commits them. It goes on after a group has failed.
func (f *resetFlags) commit(ctx context.Context, cmd *cobra.Command, c *admin.Client, plans []*admin.OffsetPlan, oneName bool) error {
	print := cli.PrintEach(func(w io.Writer, plan *admin.OffsetPlan) error {
		if !oneName {
			fmt.Fprintf(w, "group %q\n", plan.Group)
		}
		return printOffsetPlan(w, plan)
	})
	var skipped []string
	for _, plan := range plans {
		for _, reason := range plan.Skipped {
			skipped = append(skipped, fmt.Sprintf("group %q: %s", plan.Group, reason))
		}
	}
	if f.DryRun {
		return errors.Join(cli.ShowChosen(cmd, &f.ClusterFlags, plans, oneName, print), cli.Incomplete(skipped))
	}
	if proceed, err := cli.Preview(cmd, &f.ClusterFlags, plans, print, "Commit these offsets?"); !proceed {
		return err
	}
	if f.Yes && f.JSON { // preview has printed nothing
		for _, plan := range plans {
			cli.WarnOfAll(cmd, plan.Warnings)
		}
	}
	if err := f.saveUndo(ctx, cmd, c, plans, oneName); err != nil {
		return fmt.Errorf("nothing was changed: --save-undo: %w", err)
	}
	var committed []*admin.OffsetPlan
	var failed error
	for _, plan := range plans {
		if err := c.ResetOffsets(ctx, plan); err != nil {
			failed = errors.Join(failed, err)
		} else {
			committed = append(committed, plan)
		}
	}
	return errors.Join(cli.ShowChosen(cmd, &f.ClusterFlags, committed, oneName, printCommitted), cli.WithUndoAdvice(failed, f.undoFile), cli.Incomplete(skipped))
}

func (f *resetFlags) saveUndo(ctx context.Context, cmd *cobra.Command, c *admin.Client, plans []*admin.OffsetPlan, oneName bool) error {
	if f.undoFile == "" {
		return nil
	}
	before, err := c.OffsetsBefore(ctx, plans...)
	if err != nil {
		return err
	}
	for _, plan := range plans {
		if slices.ContainsFunc(plan.Changes, func(change admin.OffsetChange) bool { return change.From < 0 }) {
			cli.Warnf(cmd, "group %q gets offsets where it had none, which %s cannot undo; klamm group delete-offsets can", plan.Group, f.undoFile)
		}
	}
	return cli.WriteNewFile(f.undoFile, offsetsForm{oneName: oneName}.writer(cmd, before, f.undoFile))
}

func printCommitted(w io.Writer, plans []*admin.OffsetPlan) error {
	for _, plan := range plans {
		kind := "group"
		if plan.NewGroup {
			kind = "the new group"
		}
		if _, err := fmt.Fprintf(w, "committed %d offset(s) for %s %q\n", len(plan.Changes), kind, plan.Group); err != nil {
			return err
		}
	}
	return nil
}

func printOffsetPlan(w io.Writer, plan *admin.OffsetPlan) error {
	clamped := slices.ContainsFunc(plan.Changes, func(c admin.OffsetChange) bool { return c.Clamped })
	table := cli.NewTable(w, cli.WithColumns([]any{"TOPIC", "PARTITION", "OFFSET", "NEW OFFSET"}, clamped, "NOTE")...)
	for _, change := range plan.Changes {
		note := ""
		if change.Saved != nil {
			note = fmt.Sprintf("clamped: the saved offset %d is outside the log", *change.Saved)
		} else if change.Clamped {
			note = "clamped: the position is outside the log"
		}
		table.Row(cli.WithColumns([]any{change.Topic, change.Partition, cli.OrDash(change.From), change.To}, clamped, note)...)
	}
	if plan.NewGroup {
		kind := "consumer"
		if plan.Type == admin.ShareGroup {
			kind = "share"
		}
		table.Notes("note", []string{fmt.Sprintf("group %q does not exist, and will be created as a %s group; klamm group list shows the groups", plan.Group, kind)})
	}
	if plan.Omitted > 0 {
		table.Notes("note", []string{fmt.Sprintf("%d partition(s) of these topics have no offset, and get none; name the topic with --topic to include them", plan.Omitted)})
	}
	table.Notes("skipped", plan.Skipped)
	table.Notes("warning", plan.Warnings)
	return table.Flush()
}
