package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newQuorumCommand() *cobra.Command {
	return cli.Group("quorum", "Inspect the controller quorum and change its voters",
		newQuorumStatusCommand(), newQuorumAddCommand(), newQuorumRemoveCommand(), newQuorumReplaceCommand())
}
