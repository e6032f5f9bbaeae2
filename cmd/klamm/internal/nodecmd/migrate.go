package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/metadata"
)

func newMigrateCommand() *cobra.Command {
	return cli.Group("migrate", "Move a cluster from Apache Kafka in place, or back",
		newMigrateCheckCommand(), newMigrateNodeCommand(), newMigrateRevertCommand())
}

// loadSecurity reads a node's key stores and JAAS configuration.
func loadSecurity(cfg *config.Config, img *metadata.Image) (*security.Security, error) {
	return security.New(security.Config{
		Node: cfg, KafkaOpts: os.Getenv("KAFKA_OPTS"), Image: func() *metadata.Image { return img }, Log: zerolog.Nop(),
	})
}

func newMigrateCheckCommand() *cobra.Command {
	var cluster cli.ClusterFlags
	var files cli.NodeFlags
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "List what blocks a migration, and the steps to take",
		Long: `Check a running Kafka cluster or, with FILE, the configuration and directories of
one node. Each of the two checks finds problems that the other cannot see, so run both.
The command changes nothing.

The exit code is 0 if there are no blockers, and 1 if there are, or if the check fails.`,
		Example: `  klamm storage migrate check -b b1:9092 --command-config admin.properties
  klamm storage migrate check server.properties --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var report *migrate.Report
			var err error
			switch named := len(args) > 0 || files.Named(); {
			case named && cluster.Given():
				return cli.Usagef("%s takes either a file or --bootstrap-server", cmd.CommandPath())
			case named || (files.Given() && !cluster.Given() && !cli.VariableNamesCluster()):
				report, err = checkNodeFiles(cmd, &files, args)
			default:
				err = cluster.WithClient(cmd, func(ctx context.Context, c *admin.Client) (err error) {
					report, err = migrate.CheckCluster(ctx, c)
					return err
				})
			}
			if err != nil {
				return err
			}
			if err := cli.Show(cmd, &cluster, report, printMigrationReport); err != nil || len(report.Blockers) == 0 {
				return err
			}
			return cli.ExitCode(1)
		},
	}
	cluster.Register(cmd)
	files.Register(cmd)
	return cmd
}

func checkNodeFiles(cmd *cobra.Command, flags *cli.NodeFlags, args []string) (*migrate.Report, error) {
	if err := flags.TakeFile(cmd, args); err != nil {
		return nil, err
	}
	cfg, guards, err := flags.LoadGuarded(cmd)
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return nil, err
	} else if err != nil {
		return migrate.InvalidConfig(err), nil
	}
	report, err := migrate.CheckFiles(cfg)
	if err != nil {
		return nil, err
	}
	report.Blockers = append(report.Blockers, guards...)
	checkCredentials(cmd.Context(), cfg, report)
	return report, nil
}

func printMigrationReport(w io.Writer, r *migrate.Report) error {
	if len(r.Blockers) == 0 {
		fmt.Fprintln(w, "No blockers found.")
	} else {
		fmt.Fprintln(w, "The migration is blocked.")
	}
	printSection(w, "Blockers", r.Blockers)
	printSection(w, "Warnings", r.Warnings)
	printSection(w, "Not checked", r.Unchecked)
	var steps []string
	for i, step := range r.Steps {
		steps = append(steps, fmt.Sprintf("%d. %s", i+1, step))
	}
	printSection(w, "Steps (docs/operate/migration.md)", steps)
	return nil
}

func newMigrateNodeCommand() *cobra.Command {
	var flags cli.NodeFlags
	var asJSON bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "node FILE",
		Short: "Prepare a stopped Kafka node for klamm",
		Long: `Check a stopped Kafka node and, if it is a controller, convert its metadata log. Then
start the node with klamm server and the same FILE.

Brokers move one at a time. The voters of the quorum move together: the command waits
until it runs on all of them, and they agree on the longest log over their controller
listeners. Kafka's files are kept in __cluster_metadata-0/migration-kafka.

Repeat the command if it fails or is killed. Until it has finished, neither Kafka nor
klamm starts on the controller; klamm storage migrate revert returns it to Kafka.`,
		Example: "  klamm storage migrate node server.properties && klamm server server.properties",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.TakeFile(cmd, args); err != nil {
				return err
			}
			if timeout <= 0 {
				return cli.Usagef("--timeout must be positive, got %v", timeout)
			}
			cfg, err := flags.Load(cmd)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeoutCause(cmd.Context(), timeout, fmt.Errorf("--timeout %v has passed", timeout))
			defer cancel()
			result, err := migrate.Node(ctx, cfg, migrate.Options{
				LoadSecurity: func(img *metadata.Image) (migrate.Security, error) { return loadSecurity(cfg, img) },
				Progress:     func(message string) { fmt.Fprintln(cmd.ErrOrStderr(), message) },
			})
			if err != nil {
				return err
			}
			return showMigration(cmd.OutOrStdout(), result, asJSON, "klamm")
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	cli.DurationFlag(cmd, &timeout, "timeout", 30*time.Minute, "how long to wait for the other voters")
	return cmd
}

func newMigrateRevertCommand() *cobra.Command {
	var flags cli.NodeFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "revert FILE",
		Short: "Prepare a stopped node for Kafka again",
		Long: `Abandon an incomplete migration, or convert the metadata log of a klamm controller
for Kafka. The metadata that klamm has written is kept. Stop all controllers, run the
command on each, and then start Kafka on them. Repeat it if it fails or is killed.`,
		Example: "  klamm storage migrate revert server.properties && kafka-server-start.sh server.properties",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.TakeFile(cmd, args); err != nil {
				return err
			}
			// A guard concerns only klamm's start.
			cfg, _, err := flags.LoadGuarded(cmd)
			if err != nil {
				return err
			}
			result, err := migrate.Revert(cfg)
			if err != nil {
				return err
			}
			return showMigration(cmd.OutOrStdout(), result, asJSON, "Kafka")
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

func showMigration(w io.Writer, r *migrate.Result, asJSON bool, target string) error {
	if asJSON {
		return cli.WriteJSON(w, r)
	}
	if !r.Changed {
		fmt.Fprintln(w, "No file needs to change.")
	} else if r.Backup != "" {
		fmt.Fprintf(w, "The replaced files are in %s.\n", r.Backup)
	}
	_, err := fmt.Fprintf(w, "Node %d is ready: start %s on it.\n", r.Node, target)
	return err
}
