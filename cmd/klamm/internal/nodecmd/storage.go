package nodecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/protocol"
)

// NewStorage returns the command klamm storage.
func NewStorage() *cobra.Command {
	return cli.Group("storage", "Format, check and dump log directories, or migrate them from Kafka",
		newFormatCommand(), newInfoCommand(), newFsckCommand(), newLogCommand(), newMigrateCommand(), newResetMetadataCommand(),
		newRandomUUIDCommand(), newVersionMappingCommand(), newFeatureDependenciesCommand())
}

// invocation returns how the user named the configuration, for suggested commands.
func invocation(overrides []string) offline.Invocation {
	id, _ := envClusterID()
	return offline.Invocation{Overrides: overrides, ClusterID: id}
}

func newRandomUUIDCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "random-uuid",
		Short:   "Generate a cluster ID or directory ID",
		Example: "  klamm storage random-uuid",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			fmt.Fprintln(cmd.OutOrStdout(), protocol.NewUUID())
			return nil
		},
	}
}
