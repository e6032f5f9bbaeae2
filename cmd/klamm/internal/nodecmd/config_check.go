package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// NewConfigCheck returns the command klamm config check.
func NewConfigCheck() *cobra.Command {
	var flags cli.NodeFlags
	var strict, asJSON bool
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration without starting a node",
		Long: `Read a server.properties and the KAFKA_* variables as "klamm server" does, and
print the errors and warnings. The command loads the key stores, keytabs and JAAS configuration,
and fetches the OAuth signing keys. It applies the dynamic configs in the node's metadata log,
and warns of each key of the file that one of them overrides. It also warns of a key that only
the other role reads, unless that log shows that the other role has the same value.

The command also checks CLUSTER_ID and the node's directories. They must belong to this node, and
the file must list all that have its data. A log directory must hold only replicas. The
voters of a static quorum must match the metadata log. A directory that is yet to be formatted
or migrated gets only a note.

The command listens on no port, so it does not find one that is in use. It writes no file, and
sends no request to remote storage. "klamm storage info" reads the logs in the directories.

The exit code is 0 if the configuration is valid, and 2 if it is not.`,
		Example: `  klamm config check server.properties`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.TakeFile(cmd, args); err != nil {
				return err
			}
			report := configReport{File: flags.File, Errors: []string{}, Warnings: []string{}, Notes: []string{}}
			cfg, err := flags.Load(cmd)
			if err == nil {
				err = report.check(cmd.Context(), cfg)
			}
			if err == nil {
				err = report.checkStart(cfg, flags.Overrides)
			}
			if err == nil {
				report.addIneffective(cfg)
			}
			if err == nil && strict && len(report.Warnings) > 0 {
				err = cli.Usagef("%s has warnings, and --strict is set", cfg.File)
			}
			if report.Valid = err == nil; !report.Valid {
				report.Errors = strings.Split(err.Error(), "\n")
			}
			if asJSON {
				return errors.Join(err, cli.WriteJSON(cmd.OutOrStdout(), report))
			}
			report.print(cmd.OutOrStdout())
			return err
		},
	}
	check.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	flags.Register(check)
	check.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors")
	return check
}

// configReport is the result of klamm config check.
type configReport struct {
	File     string   `json:"file"`
	Valid    bool     `json:"valid"`
	Errors   []string `json:"errors"`
	Warnings []string `json:"warnings"`
	Notes    []string `json:"notes"`
}

// check loads the files that a configuration names, and adds its warnings and notes.
func (r *configReport) check(ctx context.Context, cfg *config.Config) error {
	r.File = cfg.File
	loaded, err := loadSecurity(cfg, metadata.Empty())
	if err != nil {
		return cli.Usage(err)
	}
	if cfg.Remote.Enabled {
		if _, _, err := backend.SettingsOf(cfg).Open(); err != nil {
			return cli.Usage(err)
		}
	}
	for _, w := range cfg.Warnings {
		r.Warnings = append(r.Warnings, w.Text)
	}
	for _, f := range loaded.Findings(ctx) {
		if f.Level == finding.Note {
			r.Notes = append(r.Notes, f.Text)
		} else {
			r.Warnings = append(r.Warnings, f.Text)
		}
	}
	return nil
}

// addIneffective adds the keys that klamm does not need, those for the other role, and those that
// dynamic configs override.
func (r *configReport) addIneffective(cfg *config.Config) {
	for _, key := range notApplicable(cfg) {
		r.Notes = append(r.Notes, key+" is not needed: "+config.SupportOf(key).Reason)
	}
	img := r.loadMetadata(cfg)
	warnings, notes := staticconfig.Review(img, cfg)
	r.Warnings, r.Notes = append(r.Warnings, warnings...), append(r.Notes, notes...)
	for _, w := range cfg.Overridden(img.Layers(cfg.Node.ID, nil)) {
		r.Warnings = append(r.Warnings, w.Text)
	}
	for _, use := range unsupported.InMetadata(img, cfg) {
		if use.Guard && cfg.Node.IsBroker { // no error, because the cluster may have removed it since this node ran
			r.Warnings = append(r.Warnings, "the broker will not start while the metadata has this: "+use.String())
		}
	}
}

// loadMetadata returns the node's copy of the metadata, or an empty image.
func (r *configReport) loadMetadata(cfg *config.Config) *metadata.Image {
	dir := filepath.Join(cfg.Dirs.Metadata, protocol.MetadataTopic+"-0")
	if !cli.PathExists(dir) {
		return metadata.Empty()
	}
	img, err := inspect.Load(dir, inspect.At{})
	if err != nil {
		r.Notes = append(r.Notes, "the keys were not compared with the dynamic configs: "+err.Error())
		return metadata.Empty()
	}
	return img
}

func (r *configReport) print(out io.Writer) {
	for _, text := range r.Warnings {
		fmt.Fprintln(out, "warning:", termsafe.Line(text))
	}
	for _, text := range r.Notes {
		fmt.Fprintln(out, "note:", termsafe.Line(text))
	}
	if r.Valid {
		fmt.Fprintf(out, "The configuration in %s is valid.\n", r.File)
	}
}

func printWarnings(out io.Writer, cfg *config.Config) {
	for _, w := range cfg.Warnings {
		fmt.Fprintln(out, "warning:", w.Text)
	}
}

func logWarnings(cfg *config.Config, log zerolog.Logger) {
	for _, w := range cfg.Warnings {
		log.Warn().Str("config", cfg.File).Strs("keys", []string{w.Key}).Str("detail", w.Text).Msg("configuration warning")
	}
	if keys := notApplicable(cfg); len(keys) > 0 {
		log.Info().Str("config", cfg.File).Strs("keys", keys).Msg("ignoring configuration keys that klamm does not need")
	}
}

func notApplicable(cfg *config.Config) []string {
	return slices.DeleteFunc(slices.Clone(cfg.Unused), func(key string) bool {
		return config.SupportOf(key).Status != config.NotApplicable
	})
}
