package metadatacmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata/inspect"
)

// sourceHelp ends the help of the commands that read files or a cluster.
const sourceHelp = `

With a directory, files or a node's --config, the command reads the files of a klamm or
Kafka node, which may be running. Separate several files by spaces or commas.
Otherwise it asks a klamm broker (-b). For that, you need
` + metadatapage.Permissions + `.
For Kafka, use --bootstrap-controller.`

// backupHelp follows sourceHelp for the commands that also read a backup.
const backupHelp = `
If --config names a bucket (klamm.remote.url), the command reads the backup instead. It takes
the newest recovery point, or the last one up to the time that you give.`

// metadataFlags are the flags of a command that reads files or a cluster's metadata log.
type metadataFlags struct {
	cli.ClusterFlags
	// moment is that of the state, or the end of the range that starts at from.
	from, moment  string
	fileLists     []string        // of --files
	backup        cli.BackupFlags // a command that cannot read a backup has only the node's flags
	canReadBackup bool
	readsNode     bool     // --config stands for the node's directory, and not for its bucket
	stale         bool     // the broker had no controller at the last read
	noted         bool     // the default cluster has been named
	warnings      []string // those that warnOnce has printed
}

func (f *metadataFlags) register(cmd *cobra.Command, jsonUsage string) {
	f.ClusterFlags.Register(cmd)
	f.RegisterControllers(cmd)
	cmd.Flags().Lookup("json").Usage = jsonUsage
	cmd.Flags().StringArrayVar(&f.fileLists, "files", nil, "segments and snapshots to read, separated by commas (repeatable)")
	configUsage := "a node's server.properties, to read its metadata log"
	if f.canReadBackup {
		f.backup.Register(cmd)
		configUsage = "a node's server.properties, to read its backup, or its metadata log if it has no bucket"
	} else {
		f.backup.Node().Register(cmd)
	}
	cmd.Flags().Lookup("config").Usage = configUsage
}

const momentForms = "OFFSET, TIME (2006-01-02T15:04:05Z, yesterday) or DURATION ago (5m, 7d)"

// registerMoment adds --at to a command that reads one state.
func (f *metadataFlags) registerMoment(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.moment, "at", "", momentForms+": use the state at that point (also --to)")
	addSynonyms(cmd, map[string]string{"to": "at", "until": "at"})
}

// registerRange adds --from and --to.
func (f *metadataFlags) registerRange(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.from, "from", "", momentForms+": where to start")
	cmd.Flags().StringVar(&f.moment, "to", "", "OFFSET, TIME or DURATION ago: where to end (also --at)")
	addSynonyms(cmd, map[string]string{"at": "to", "until": "to", "since": "from"})
}

// addSynonyms gives flags further names, which the help does not list.
func addSynonyms(cmd *cobra.Command, flagOf map[string]string) {
	cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(flagOf[name], name))
	})
}

// parseRange reads --from and --to.
func (f *metadataFlags) parseRange(cmd *cobra.Command) (r changes.Range, err error) {
	if cmd.Flags().Changed("from") {
		if r.From, err = parseBound("from", f.from); err != nil {
			return r, err
		}
		if r.From == (inspect.At{}) {
			r.From.Time = time.Now()
		}
	}
	if f.moment != "" {
		if r.To, err = parseBound("to", f.moment); err != nil {
			return r, err
		}
	}
	if (r.From.Offset != nil && r.To.Offset != nil && *r.To.Offset < *r.From.Offset) || (!r.To.Time.IsZero() && r.To.Time.Before(r.From.Time)) {
		return r, cli.Usagef("--from and --to must satisfy from <= to, got %s and %s", f.from, f.moment)
	}
	return r, nil
}

func parseBound(flag, text string) (inspect.At, error) {
	at, err := parseMoment(cmp.Or(text, " "))
	if err != nil {
		return at, cli.Usagef("--%s: %w", flag, err)
	}
	return at, nil
}

// parseMoment takes "" for the end of the log.
func parseMoment(text string) (inspect.At, error) {
	if text == "" {
		return inspect.At{}, nil
	}
	at, err := inspect.ParseAt(strings.TrimPrefix(text, "@"))
	if err == nil {
		return at, nil
	}
	// Like all integer flags, moments take 0x10 and 1_000.
	if n, notInteger := strconv.ParseInt(text, 0, 64); notInteger == nil && n >= 0 {
		return inspect.At{Offset: &n}, nil
	}
	return at, cli.Usage(err)
}

func (f *metadataFlags) namesBackup() bool {
	return !f.readsNode && (f.backup.Named() || f.backup.Store != "")
}

// openPoint returns the metadata of a recovery point.
func (f *metadataFlags) openPoint(cmd *cobra.Command, at inspect.At) (inspect.Source, error) {
	if at.Offset != nil {
		return nil, cli.Usagef("a recovery point is chosen by a time, not by the offset %d", *at.Offset)
	}
	store, err := f.backup.Find(cmd)
	if err != nil {
		return nil, err
	}
	return store.Metadata(cmd.Context(), at.Time)
}

var errSecretsOfBroker = cli.Usagef("--show-secrets needs a directory or --bootstrap-controller, because brokers never send secrets")

// readsBroker reports whether the log comes from a broker, and so has no secrets. A profile can
// name controllers too.
func (f *metadataFlags) readsBroker(cmd *cobra.Command, files fileList) bool {
	if files != nil || f.namesBackup() {
		return false
	}
	cfg, err := f.Config(cmd) // readMetadata reports the error
	return err == nil && len(cfg.Controllers) == 0
}

// readMetadata calls read with files, or with the backup or the cluster's log if files is nil.
func readMetadata[T any](cmd *cobra.Command, f *metadataFlags, files fileList, read func(inspect.Source, inspect.At) (T, error)) (result T, _ error) {
	at, err := parseMoment(f.moment)
	if err != nil {
		return result, err
	}
	if files == nil && f.namesBackup() {
		src, err := f.openPoint(cmd, at)
		if err != nil {
			return result, err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: reading", src)
		return read(src, inspect.At{})
	}
	err = f.withLog(cmd, files, func(log logReader) (err error) {
		result, err = readLog(log, func(src inspect.Source) (T, error) { return read(src, at) })
		return err
	})
	return result, err
}

// logReader calls a function with the metadata log as it is now, and again if a node fails meanwhile.
type logReader func(func(inspect.Source) error) error

func readLog[T any](log logReader, read func(inspect.Source) (T, error)) (result T, _ error) {
	err := log(func(src inspect.Source) (err error) {
		result, err = read(src)
		return err
	})
	return result, err
}

// withLog calls use with a reader of the files, or of the cluster's log if files is nil.
func (f *metadataFlags) withLog(cmd *cobra.Command, files fileList, use func(logReader) error) error {
	if slices.Contains(files, standardInput) {
		return cli.Usagef("%s cannot read standard input, because it takes offsets from the names of the files; "+
			"give a file or a directory, or use klamm metadata dump -", cmd.CommandPath())
	}
	if files != nil {
		f.warnOnceIfSeveralDirs(cmd, files)
		f.warnOnceIfRenamed(cmd, files)
		src := inspect.FileSet(files...)
		return use(func(read func(inspect.Source) error) error { return read(src) })
	}
	// Whoever has named neither may have meant a directory.
	if cfg, err := f.Config(cmd); err == nil && f.File == "" && !cli.NamesCluster(cmd) && !cli.VariableNamesCluster() && !f.noted {
		f.noted = true
		fmt.Fprintf(cmd.ErrOrStderr(), "(from the cluster at %s)\n", strings.Join(cfg.Servers, ","))
	}
	return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		return use(func(read func(inspect.Source) error) error {
			return c.ReadMetadataLog(ctx, func(src inspect.Source) error {
				if err := read(src); err != nil {
					return err
				}
				f.warnOnceIfStale(cmd, src)
				return nil
			})
		})
	})
}

// warnOnceIfStale warns when the broker has lost its controller, and not again until it has had one.
func (f *metadataFlags) warnOnceIfStale(cmd *cobra.Command, src inspect.Source) {
	stale, err := admin.LogIsStale(src)
	if err != nil {
		return
	}
	if stale && !f.stale {
		cli.Warnf(cmd, cli.StaleWarning)
	}
	f.stale = stale
}
