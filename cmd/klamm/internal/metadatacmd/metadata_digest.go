package metadatacmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/metadata/inspect"
)

func newDigestCommand() *cobra.Command {
	var flags metadataFlags
	var withoutSecrets bool
	cmd := &cobra.Command{
		Use:   "digest [DIR|FILE...]",
		Short: "Print a hash of the cluster's state",
		Long: `Print a hash of the cluster's metadata, now or at an earlier offset or time. Use it to
compare nodes: at the same offset, every node has the same hash.

The hash covers passwords and SCRAM keys, which brokers never send. To ask a broker of a
cluster that has such secrets, pass --without-secrets. The command then prints a different
hash, which is the same whether it is read from a broker, a controller or files.` + sourceHelp,
		Example: `  klamm metadata digest --at 1200 /var/lib/klamm/data
  klamm metadata digest --at 1200 --without-secrets -b localhost:9092`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := flags.onlyFiles(cmd, args)
			if err != nil {
				return err
			}
			img, err := readMetadata(cmd, &flags, files, inspect.ReadImage)
			if err != nil {
				return err
			}
			label, field := "digest", "digest"
			switch missing := inspect.CountSecrets(img).Missing; {
			case withoutSecrets:
				label, field = "digest-without-secrets", "digestWithoutSecrets"
				if img, err = inspect.WithoutSecrets(img); err != nil {
					return err
				}
			case missing > 0 && flags.readsBroker(cmd, files):
				return fmt.Errorf("the digest covers %d secret(s), which brokers never send; "+
					"use --bootstrap-controller or a directory, or pass --without-secrets for every node that you compare", missing)
			case missing > 0:
				fmt.Fprintf(cmd.ErrOrStderr(), "klamm: warning: %d secret(s) are placeholders, as in a snapshot that was saved without them, "+
					"so this digest differs from the nodes'; compare with --without-secrets\n", missing)
			}
			if flags.JSON {
				return cli.WriteJSON(cmd.OutOrStdout(), map[string]any{"offset": img.Offset(), "epoch": img.Epoch(), field: img.Digest()})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "offset %d epoch %d %s %s\n", img.Offset(), img.Epoch(), label, img.Digest())
			return err
		},
	}
	flags.register(cmd, "print one JSON object")
	flags.registerMoment(cmd)
	cmd.Flags().BoolVar(&withoutSecrets, "without-secrets", false, "hash placeholders instead of passwords and SCRAM keys")
	return cmd
}
