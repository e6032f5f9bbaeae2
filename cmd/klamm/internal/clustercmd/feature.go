package clustercmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
)

func newFeatureCommand() *cobra.Command {
	return cli.Group("feature", "Show and change feature levels, such as metadata.version",
		newFeatureListCommand(), newFeatureUpgradeCommand(), newFeatureDowngradeCommand())
}

func newFeatureListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the features, their levels and the supported ranges",
		Example: `  klamm cluster feature list`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, (*admin.Client).Features, printFeatures)
		},
	}
	flags.Register(cmd)
	flags.RegisterControllers(cmd)
	return cmd
}

func printFeatures(w io.Writer, features []admin.Feature) error {
	table := cli.NewTable(w, "FEATURE", "LEVEL", "LOWEST", "HIGHEST")
	for _, f := range features {
		table.Row(f.Name, levelName(f.Name, f.Level), levelName(f.Name, f.MinLevel), levelName(f.Name, f.MaxLevel))
	}
	return table.Flush()
}

func levelName(name string, level int16) string {
	if release := feature.Level(level); name == feature.MetadataVersion && release.Valid() {
		return fmt.Sprintf("%d (%s)", level, release)
	}
	return strconv.Itoa(int(level))
}

func newFeatureUpgradeCommand() *cobra.Command {
	return updateFeaturesCommand(&cobra.Command{
		Use:   "upgrade FEATURE=LEVEL...",
		Short: "Raise feature levels",
		Long: `Raise feature levels. metadata.version also takes a release, such as 4.4. Most upgrades
cannot be undone, so the command asks first, unless --yes is given.`,
		Example: `  klamm cluster feature upgrade metadata.version=4.4 --dry-run
  klamm cluster feature upgrade kraft.version=1 --yes`,
	}, func() admin.UpgradeType { return admin.Upgrade })
}

func newFeatureDowngradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "downgrade FEATURE=LEVEL...",
		Short:   "Lower feature levels",
		Long:    `Lower feature levels. Level 0 disables a feature. The command asks first, unless --yes is given.`,
		Example: `  klamm cluster feature downgrade share.version=0`,
	}
	unsafe := cmd.Flags().Bool("unsafe", false, "allow a downgrade that may lose metadata")
	return updateFeaturesCommand(cmd, func() admin.UpgradeType {
		if *unsafe {
			return admin.UnsafeDowngrade
		}
		return admin.SafeDowngrade
	})
}

func updateFeaturesCommand(cmd *cobra.Command, how func() admin.UpgradeType) *cobra.Command {
	var flags cli.ClusterFlags
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.WrongArgs(cmd)
		}
		levels, err := parseLevels(args)
		if err != nil {
			return err
		}
		return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
			features, err := c.Features(ctx)
			if err != nil {
				return err
			}
			if err := c.UpdateFeatures(ctx, levels, how(), true); err != nil {
				return explainFeatures(err, features, levels)
			}
			cli.WarnOfAll(cmd, safetyWarnings(ctx, c, features, levels))
			changes := levelChanges(features, levels)
			print := func(w io.Writer, _ map[string]int16) error { return printLevels(w, changes) }
			if proceed, err := cli.Preview(cmd, &flags, levels, print, "Set these levels? It may not be possible to undo that."); !proceed {
				return err
			}
			if err := c.UpdateFeatures(ctx, levels, how(), false); err != nil {
				return err
			}
			return flags.ReportChanges(cmd, "set", "features", strings.Join(args, " "), changes)
		})
	}
	flags.Register(cmd)
	flags.RegisterControllers(cmd)
	flags.RegisterDryRun(cmd)
	return cmd
}

// safetyWarnings describes how new levels would make records less safe.
func safetyWarnings(ctx context.Context, c *admin.Client, features []admin.Feature, levels map[string]int16) []string {
	level, changes := levels[feature.ELR]
	isEnabled := slices.ContainsFunc(features, func(f admin.Feature) bool { return f.Name == feature.ELR && f.Level > 0 })
	if !changes || isEnabled == (level > 0) {
		return nil
	}
	if isEnabled {
		return []string{"without eligible leader replicas, a partition whose last in-sync replica fails must wait for that replica"}
	}
	var warning string
	err := c.ReadMetadataLog(ctx, func(src inspect.Source) error {
		img, err := inspect.ReadImage(src, inspect.At{})
		if err == nil {
			warning = staticconfig.LoweredByELR(img)
		}
		return err
	})
	if err != nil {
		warning = fmt.Sprintf("all brokers will use one min.insync.replicas, which may be lower than theirs; set it with klamm config set brokers. It was not checked: %v", err)
	}
	if warning == "" {
		return nil
	}
	return []string{warning}
}

func parseLevels(args []string) (map[string]int16, error) {
	texts, err := cli.ParseAssignments(args)
	levels := make(map[string]int16)
	for name, text := range texts {
		if level, err := strconv.ParseUint(text, 10, 15); err == nil {
			levels[name] = int16(level)
		} else if release, ok := feature.ParseRelease(text); ok && name == feature.MetadataVersion {
			levels[name] = int16(release)
		} else {
			return nil, cli.Usagef("%q is not a level of %s; klamm cluster feature list shows the levels", text, name)
		}
	}
	return levels, err
}

func levelChanges(features []admin.Feature, levels map[string]int16) (changes []cli.Change) {
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		text := cli.Change{Name: name, Old: cli.UnknownValue, New: levelName(name, levels[name])}
		if i := slices.IndexFunc(features, func(f admin.Feature) bool { return f.Name == name }); i >= 0 {
			text.Old = levelName(name, features[i].Level)
		}
		changes = append(changes, text)
	}
	return changes
}

// explainFeatures adds to a refusal which of the names are no features.
func explainFeatures(err error, features []admin.Feature, levels map[string]int16) error {
	var names []string
	for _, f := range features {
		names = append(names, f.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		if slices.Contains(names, name) {
			continue
		}
		advice := "klamm cluster feature list shows the features"
		if meant := grammar.NearestKey(name, slices.Values(names)); meant != "" {
			advice = "did you mean " + meant + "?"
		}
		err = fmt.Errorf("%w; %q is not a feature; %s", err, name, advice)
	}
	return err
}

func printLevels(w io.Writer, changes []cli.Change) error {
	table := cli.NewTable(w, "FEATURE", "LEVEL", "NEW LEVEL")
	for _, c := range changes {
		table.Row(c.Name, c.Old, c.New)
	}
	return table.Flush()
}
