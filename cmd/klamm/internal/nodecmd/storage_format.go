package nodecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/metadata/feature"
)

// formatFlags are the options of Kafka's storage tool.
type formatFlags struct {
	cli.NodeFlags
	offline.FormatOptions
}

func newFormatCommand() *cobra.Command {
	var flags formatFlags
	cmd := &cobra.Command{
		Use:   "format -t CLUSTER -c FILE",
		Short: "Format the directories of a new node",
		Long: `Write meta.properties into every log directory, and the initial metadata of a
controller. Format all nodes of a cluster with the same cluster ID, release,
features and credentials.

With klamm.quorum.controllers, the nodes of a new cluster need no further flag. A controller
that joins an existing cluster, also after its disk is lost, needs --no-initial-controllers.

With controller.quorum.bootstrap.servers, a controller needs one of:

  --standalone               on exactly one controller of a new cluster
  --initial-controllers      the same list on all controllers of a new cluster, with
                             a new DIRECTORY ID for each (klamm storage random-uuid)
  --no-initial-controllers   to join an existing quorum, also after a disk is lost

Brokers, and controllers of a static quorum (controller.quorum.voters), need none of
these flags.`,
		Example: `  klamm storage format -t $(klamm storage random-uuid) -c server.properties
  klamm storage format -t CLUSTER -c FILE --release-version 4.3-IV0
  klamm storage format -t CLUSTER -c FILE --feature group.version=0
  klamm storage format -t CLUSTER -c FILE --standalone
  klamm storage format -t CLUSTER -c FILE --initial-controllers 1@one:9093:$ID1,2@two:9093:$ID2,3@three:9093:$ID3
  klamm storage format -t CLUSTER -c FILE --no-initial-controllers
  klamm storage format -t CLUSTER -c FILE --add-scram 'SCRAM-SHA-512=[name=admin,password=secret]'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runFormat(cmd, flags) },
	}
	f := cmd.Flags()
	f.StringVarP(&flags.ClusterID, "cluster-id", "t", "", "the cluster ID, from klamm storage random-uuid (default $CLUSTER_ID)")
	flags.Register(cmd)
	f.BoolVarP(&flags.IgnoreFormatted, "ignore-formatted", "g", false, "skip directories that are already formatted")
	f.StringVarP(&flags.Release, "release-version", "r", "", "the release whose metadata.version and features the cluster begins with (default "+feature.Latest.String()+")")
	f.StringArrayVarP(&flags.Features, "feature", "f", nil, "FEATURE=LEVEL that differs from the release's (repeatable)")
	f.StringArrayVarP(&flags.SCRAM, "add-scram", "S", nil, "a credential, such as SCRAM-SHA-256=[name=alice,password=secret] (repeatable)")
	f.BoolVarP(&flags.Standalone, "standalone", "s", false, "make this controller the only voter of a dynamic quorum")
	f.BoolVarP(&flags.NoInitialControllers, "no-initial-controllers", "N", false, "join an existing dynamic quorum as an observer")
	f.StringVarP(&flags.InitialControllers, "initial-controllers", "I", "", "the voters of a dynamic quorum, ID@HOST:PORT:DIRECTORY, separated by commas")
	return cmd
}

func runFormat(cmd *cobra.Command, flags formatFlags) error {
	if err := system.CheckNode(); err != nil {
		return err
	}
	source := "--cluster-id"
	if flags.ClusterID == "" {
		flags.ClusterID, source = envClusterID()
	}
	if flags.ClusterID == "" {
		return cli.Usagef("%s needs --cluster-id (klamm storage random-uuid generates one) and --config", cmd.CommandPath())
	}
	if err := checkClusterID(flags.ClusterID, source); err != nil {
		return err
	}
	cfg, err := flags.LoadOffline(cmd)
	if err != nil {
		return err
	}
	printWarnings(cmd.ErrOrStderr(), cfg)
	formatted, err := offline.Format(cfg, flags.FormatOptions)
	if err != nil {
		return cli.AsUsage(err)
	}
	out := cmd.OutOrStdout()
	for _, dir := range formatted {
		fmt.Fprintf(out, "Formatting %s %s with metadata.version %s.\n", dir.Role, dir.Path, dir.MetadataVersion)
	}
	if len(formatted) == 0 {
		fmt.Fprintln(out, "All of the log directories are already formatted.")
	}
	return nil
}
