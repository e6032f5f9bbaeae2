package nodecmd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/metadata/feature"
)

func newVersionMappingCommand() *cobra.Command {
	var release string
	cmd := &cobra.Command{
		Use:     "version-mapping",
		Short:   "Print the default feature levels of a release",
		Example: "  klamm storage version-mapping --release-version 3.9",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, err := offline.ParseRelease(release)
			if err != nil {
				return cli.AsUsage(err)
			}
			out := cmd.OutOrStdout()
			fmt.Fprintf(out, "%s=%d (%s)\n", feature.MetadataVersion, at, at)
			for _, f := range feature.All() {
				if f.Name != feature.MetadataVersion {
					fmt.Fprintf(out, "%s=%d\n", f.Name, f.Default(at))
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&release, "release-version", "r", "", "the release (default "+feature.Latest.String()+")")
	return cmd
}

func newFeatureDependenciesCommand() *cobra.Command {
	var args []string
	cmd := &cobra.Command{
		Use:     "feature-dependencies -f FEATURE=LEVEL",
		Short:   "Print the metadata.version that a feature level requires",
		Example: "  klamm storage feature-dependencies -f eligible.leader.replicas.version=1",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(args) == 0 {
				return cli.Usagef("%s needs --feature", cmd.CommandPath())
			}
			for _, arg := range args {
				name, text, ok := strings.Cut(arg, "=")
				if !ok {
					return cli.Usagef("Invalid feature format: %s. Expected format: 'feature=version' (e.g. 'group.version=1')", arg)
				}
				level, err := strconv.ParseInt(text, 10, 16)
				if err != nil {
					return cli.Usagef("Invalid version format: %s for feature %s", text, name)
				}
				if err := offline.CheckFeature(name, int16(level)); err != nil {
					return cli.AsUsage(err)
				}
				if name == feature.MetadataVersion {
					arg += fmt.Sprintf(" (%s)", feature.Level(level))
				}
				out := cmd.OutOrStdout()
				f, _ := feature.Find(name)
				if needed := f.Needs(int16(level)); needed > 0 {
					fmt.Fprintf(out, "%s requires:\n    %s=%d (%s)\n", arg, feature.MetadataVersion, needed, needed)
				} else {
					fmt.Fprintf(out, "%s has no dependencies.\n", arg)
				}
			}
			return nil
		},
	}
	cmd.Flags().StringArrayVarP(&args, "feature", "f", nil, "FEATURE=LEVEL (repeatable)")
	return cmd
}
