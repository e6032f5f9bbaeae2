package nodecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/metadata/feature"
)

func newInfoCommand() *cobra.Command {
	var flags cli.NodeFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "info -c FILE",
		Short: "Check a node's directories for problems and unsupported features",
		Example: `  klamm storage info -c server.properties
  klamm storage info -c server.properties --json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A guard stops the start, but should not hide what the directories hold.
			cfg, guards, err := flags.LoadGuarded(cmd)
			if err != nil {
				return err
			}
			info, err := offline.Describe(cfg, invocation(flags.Overrides))
			if err != nil {
				return err
			}
			info.Problems = append(info.Problems, guards...)
			if err := migrate.CheckIdle(cfg); err != nil {
				info.Problems = append(info.Problems, err.Error())
			}
			if asJSON {
				err = cli.WriteJSON(cmd.OutOrStdout(), info)
			} else {
				printWarnings(cmd.OutOrStdout(), cfg)
				printStorageInfo(cmd.OutOrStdout(), info)
			}
			if err == nil && len(info.Problems) > 0 {
				err = fmt.Errorf("%s: the node would not start", cfg.File)
			}
			return err
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

func printStorageInfo(w io.Writer, info *offline.Info) {
	for _, dir := range info.Directories {
		fmt.Fprintf(w, "%s: node %d, cluster %s, directory %s", dir.Path, dir.Node, dir.ClusterID, dir.DirectoryID)
		if dir.CleanShutdown {
			fmt.Fprint(w, ", shut down cleanly")
		}
		fmt.Fprintln(w)
	}
	for _, f := range info.Features {
		fmt.Fprintf(w, "%s=%d", f.Name, f.Level)
		if f.Name == feature.MetadataVersion {
			fmt.Fprintf(w, " (%s)", feature.Level(f.Level))
		}
		fmt.Fprintln(w)
	}
	printSection(w, "In use, but not supported by klamm", info.Unsupported)
	printSection(w, "Found problems", info.Problems)
}

// printSection prints a title and an indented line for each item, unless there are none.
func printSection[T any](w io.Writer, title string, items []T) {
	if len(items) > 0 {
		fmt.Fprintf(w, "\n%s:\n", title)
	}
	for _, item := range items {
		fmt.Fprintf(w, "  %v\n", item)
	}
}
