package metadatacmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/inspect"
)

// savedSnapshot is the result of metadata save.
type savedSnapshot struct {
	File            string `json:"file"`
	Bytes           int64  `json:"bytes"`
	Offset          int64  `json:"offset"` // of the last record that it covers
	Epoch           int32  `json:"epoch"`
	SecretsIncluded int    `json:"secretsIncluded"`
	SecretsOmitted  int    `json:"secretsOmitted"`
	// NotInBackup names the secrets that a recovery point lacks. They have no placeholders.
	NotInBackup []string `json:"notInBackup,omitempty"`
}

// backupSource is the inspect.Source of a recovery point.
type backupSource interface{ OmittedSecrets() []string }

func newSaveCommand() *cobra.Command {
	flags := metadataFlags{canReadBackup: true}
	var dir string
	var withoutSecrets bool
	cmd := &cobra.Command{
		Use:   "save [DIR|FILE...]",
		Short: "Save the cluster's state as a snapshot file",
		Long: `Write the cluster metadata, now or at an earlier offset or time, to a snapshot file
that klamm metadata and Kafka's tools read. The file is named OFFSET-EPOCH.checkpoint,
as those tools expect. It has the mode 0600, and never replaces another file.

From a controller or from files, the snapshot includes passwords and SCRAM keys. From a
broker, or with --without-secrets, it has placeholders instead.` + sourceHelp + backupHelp,
		Example: `  klamm metadata save -b localhost:9092
  klamm metadata save --bootstrap-controller localhost:9093 --output-dir /backup
  klamm metadata save --at 1h --without-secrets /var/lib/klamm/data`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := flags.onlyFiles(cmd, args)
			if err != nil {
				return err
			}
			var notInBackup []string
			state, err := readMetadata(cmd, &flags, files, func(src inspect.Source, at inspect.At) (*inspect.Snapshot, error) {
				if backup, ok := src.(backupSource); ok {
					notInBackup = backup.OmittedSecrets()
				}
				return inspect.ReadSnapshot(src, at)
			})
			if err == nil && withoutSecrets {
				state.Image, err = inspect.WithoutSecrets(state.Image)
			}
			if err != nil {
				return err
			}
			path, size, err := state.Save(dir)
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%s exists already, and was left unchanged; remove it, or choose another --output-dir", path)
			}
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
				return fmt.Errorf("%w; --output-dir (-o) takes an existing directory, "+
					"in which the command creates OFFSET-EPOCH.checkpoint", err)
			}
			if err != nil {
				return err
			}
			secrets := inspect.CountSecrets(state.Image)
			saved := savedSnapshot{path, size, state.Image.Offset(), int32(state.Image.Epoch()), secrets.Present, secrets.Missing, notInBackup}
			return cli.Show(cmd, &flags.ClusterFlags, saved, printSaved)
		},
	}
	flags.register(cmd, "print the result as JSON")
	flags.registerMoment(cmd)
	cmd.Flags().StringVarP(&dir, "output-dir", "o", ".", "existing directory in which to write the file")
	cmd.Flags().BoolVar(&withoutSecrets, "without-secrets", false, "save placeholders instead of passwords and SCRAM keys")
	return cmd
}

func printSaved(w io.Writer, s savedSnapshot) error {
	text := fmt.Sprintf("saved the state at offset %d to %s (%s)\n", s.Offset, termsafe.Line(s.File), grammar.FormatSize(s.Bytes))
	if s.SecretsIncluded > 0 {
		text += fmt.Sprintf("The file contains %d secret(s): passwords or SCRAM keys. To share it, save it with --without-secrets.\n", s.SecretsIncluded)
	}
	if s.SecretsOmitted > 0 {
		text += fmt.Sprintf("%d secret(s) are left out: passwords and SCRAM keys are placeholders, so the file is not a complete copy.\n"+
			"Only --bootstrap-controller and a node's directory provide them.\n", s.SecretsOmitted)
	}
	if len(s.NotInBackup) > 0 {
		text += fmt.Sprintf("The file is not a complete copy, because a backup does not hold these secrets: %s.\n", termsafe.Line(strings.Join(s.NotInBackup, ", ")))
	}
	_, err := io.WriteString(w, text)
	return err
}
