package metadatacmd

import (
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// New returns the command klamm metadata.
func New() *cobra.Command {
	return cli.Group("metadata", "Inspect and recover cluster metadata", newDumpCommand(), newShowCommand(), newDiffCommand(),
		newHistoryCommand(), newExplainCommand(), newDigestCommand(), newSaveCommand(), newRecoverCommand())
}
