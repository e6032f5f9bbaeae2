package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata/inspect"
)

// sourceHelp ends the help of the commands that read files or a cluster.
const sourceHelp = `

With a directory or file, the command reads the files of a klamm or Kafka node, which
may be running. Otherwise it asks a klamm broker (-b), which needs
` + metadatapage.Permissions + `.
For Kafka, use --bootstrap-controller.`

// backupHelp follows sourceHelp for the commands that also read a backup.
const backupHelp = `
With --config, it reads the newest recovery point of the backup, or the last one up to a time.`

// metadataFlags are the flags of a command that reads files or a cluster's metadata log.
type metadataFlags struct {
	clusterFlags
	moment string
	backup backupFlags // only for the commands that read states
}

func (f *metadataFlags) register(cmd *cobra.Command, jsonUsage string) {
	f.clusterFlags.register(cmd)
	f.registerControllers(cmd)
	cmd.Flags().Lookup("json").Usage = jsonUsage
}

func addMomentFlag(cmd *cobra.Command, value *string, effect string) {
	cmd.Flags().StringVar(value, "at", "", "OFFSET, TIME (2006-01-02T15:04:05Z) or DURATION ago (5m, 7d): "+effect)
}

// parseMoment takes "" for the end of the log.
func parseMoment(text string) (inspect.At, error) {
	if text == "" {
		return inspect.At{}, nil
	}
	at, err := inspect.ParseAt(text)
	if err != nil {
		return at, usageError{err}
	}
	return at, nil
}

func namesCluster(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("bootstrap-server") || cmd.Flags().Changed("bootstrap-controller") || cmd.Flags().Changed("profile")
}

func (f *metadataFlags) namesBackup() bool { return f.backup.named() || f.backup.store != "" }

// openPoint returns the metadata of a recovery point.
func (f *metadataFlags) openPoint(cmd *cobra.Command, at inspect.At) (inspect.Source, error) {
	if at.Offset != nil {
		return nil, usagef("a recovery point is chosen by a time, not by the offset %d", *at.Offset)
	}
	store, err := f.backup.find(cmd)
	if err != nil {
		return nil, err
	}
	return store.Metadata(cmd.Context(), at.Time)
}

func pathExists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// cutDirectory separates the directory or file from the other arguments. It returns nil for
// a cluster. Without a cluster flag, the first argument is a directory unless nothing has that
// name and the arguments name an object, so that a mistyped directory is an error.
func cutDirectory(cmd *cobra.Command, args []string, namesObject bool) (_ inspect.Source, rest []string, _ error) {
	switch {
	case len(args) == 0:
	case namesCluster(cmd) && !namesObject && pathExists(args[0]):
		return nil, nil, usagef("%s takes either a directory (%s) or a cluster, not both", cmd.CommandPath(), args[0])
	case !namesCluster(cmd) && (!namesObject || pathExists(args[0])):
		return inspect.Files(args[0]), args[1:], nil
	}
	return nil, args, nil
}

// onlySource reads the arguments of a command that takes nothing but a directory or file. It
// returns nil for a cluster, which a flag or a variable must name.
func onlySource(cmd *cobra.Command, args []string) (inspect.Source, error) {
	switch {
	case len(args) == 1 && namesCluster(cmd):
		return nil, usagef("%s takes either a directory (%s) or a cluster, not both", cmd.CommandPath(), args[0])
	case len(args) == 1:
		return inspect.Files(args[0]), nil
	case len(args) == 0 && (namesCluster(cmd) || variableNamesCluster()):
		return nil, nil
	}
	return nil, usagef("%s takes one directory or file, or -b, --bootstrap-controller or --profile; see %[1]s --help", cmd.CommandPath())
}

var errSecretsOfBroker = usagef("--show-secrets needs a directory or --bootstrap-controller, because brokers never send secrets")

// readsBroker reports whether the log comes from a broker, and so has no secrets. A profile can
// name controllers too.
func (f *metadataFlags) readsBroker(cmd *cobra.Command, files inspect.Source) bool {
	if files != nil || f.namesBackup() {
		return false
	}
	cfg, err := f.config(cmd) // readMetadata reports the error
	return err == nil && len(cfg.Controllers) == 0
}

// readMetadata calls read with files, or with the backup or the cluster's log if files is nil.
func readMetadata[T any](cmd *cobra.Command, f *metadataFlags, files inspect.Source, read func(inspect.Source, inspect.At) (T, error)) (result T, _ error) {
	at, err := parseMoment(f.moment)
	if err != nil {
		return result, err
	}
	if files != nil {
		return read(files, at)
	}
	if f.namesBackup() {
		src, err := f.openPoint(cmd, at)
		if err != nil {
			return result, err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: reading", src)
		return read(src, inspect.At{})
	}
	if cfg, err := f.config(cmd); err == nil && !namesCluster(cmd) {
		fmt.Fprintf(cmd.ErrOrStderr(), "klamm: no directory given; reading the metadata log from %s\n", strings.Join(slices.Concat(cfg.Servers, cfg.Controllers), ","))
	}
	err = f.with(cmd, func(ctx context.Context, c *admin.Client) error {
		return c.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
			result, err = read(src, at)
			return err
		})
	})
	return result, err
}
