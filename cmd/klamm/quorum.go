package main

import "github.com/spf13/cobra"

func newQuorumCommand() *cobra.Command {
	return group("quorum", "Inspect the controller quorum and change its voters",
		newQuorumStatusCommand(), newQuorumAddCommand(), newQuorumRemoveCommand(), newQuorumReplaceCommand())
}
