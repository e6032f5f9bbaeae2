package metadatacmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata/inspect"
)

func newShowCommand() *cobra.Command {
	flags := metadataFlags{canReadBackup: true}
	var fields, secrets bool
	cmd := &cobra.Command{
		Use:   "show [DIR|FILE...] [NAME]",
		Short: "Print the cluster's state",
		Long: `Print a summary of the cluster metadata, or one object, now or at an earlier offset or time.
A topic has its configs and a line for each partition. --fields, --json and --show-secrets
print every field instead. A path may lead to a single value. The command can also read a
snapshot file without its log.` + namesHelp + sourceHelp + backupHelp,
		Example: `  klamm metadata show
  klamm metadata show orders --at yesterday
  klamm metadata show -b localhost:9092 --at 5m topics/orders/partitions/0/leader
  klamm metadata show --at 2026-01-31T12:00:00Z --json /var/lib/klamm/data`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, rest, err := flags.cutFiles(cmd, args, isName(cmd, args))
			if err != nil {
				return err
			}
			name, err := parsePath(cmd, rest)
			if err != nil {
				return err
			}
			fromBroker := flags.readsBroker(cmd, files)
			if secrets && fromBroker {
				return errSecretsOfBroker
			}
			img, err := readMetadata(cmd, &flags, files, name.readImage)
			if err != nil {
				return err
			}
			if changes.IsEmpty(img, name.String()) {
				return cli.Show(cmd, &flags.ClusterFlags, struct{}{}, func(w io.Writer, _ struct{}) error {
					_, err := fmt.Fprintf(w, "%s: none at offset %d\n", termsafe.Line(name.String()), img.Offset())
					return err
				})
			}
			options := inspect.Options{JSON: flags.JSON, Secrets: secrets, NoDigest: fromBroker || flags.namesBackup() || inspect.CountSecrets(img).Missing > 0}
			if fields || secrets || flags.JSON {
				return inspect.Show(cmd.OutOrStdout(), img, name.String(), options)
			}
			return printSummary(cmd.OutOrStdout(), img, name.String(), options)
		},
	}
	flags.register(cmd, "print one JSON object")
	flags.registerMoment(cmd)
	cli.AddSecretsFlag(cmd, &secrets)
	cmd.Flags().BoolVar(&fields, "fields", false, "print every field, as a tree")
	return cmd
}
