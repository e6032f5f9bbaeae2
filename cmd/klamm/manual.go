package main

import (
	"cmp"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/manual"
)

func newManualCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "manual [PAGE[#SECTION] | SECTION]",
		Short: "Print a page or a section of the manual",
		Long: `Print a part of the manual, which the binary contains. Give the path that a message, a log line or an
alert names. The name of a page or the heading of a section is enough if only one fits. Without an
argument, the command lists the pages.`,
		Example: `  klamm manual docs/operate/runbook.md#a-dead-node
  klamm manual a lost quorum
  klamm manual runbook | less`,
		SuggestFor: []string{"docs", "runbook"},
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := manual.Text(cmp.Or(strings.Join(args, " "), manual.Index))
			if err != nil {
				return cli.Usage(err)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}
}
