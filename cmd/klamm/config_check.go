package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata"
)

func newConfigCheckCommand() *cobra.Command {
	var flags configFlags
	var strict bool
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration without starting a node",
		Long: `Read a server.properties and the KAFKA_* variables as "klamm server" does, and
print the errors and warnings. It also loads the stores, keytabs and JAAS configuration,
with the dynamic settings in the node's metadata log, and fetches the OAuth signing keys.
The command listens on no port and writes no file.
"klamm storage info" checks the log directories.

The exit code is 0 if the configuration is valid, and 2 if it is not.`,
		Example: `  klamm config check server.properties`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 1 && flags.file == "":
				flags.file = args[0]
			case len(args) > 0 || !flags.given():
				return usagef("%s takes the path of one server.properties", cmd.CommandPath())
			}
			cfg, err := flags.load(cmd)
			if err != nil {
				return err
			}
			warned, err := checkConfig(cmd, cfg)
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			for _, key := range notApplicable(cfg) {
				fmt.Fprintf(out, "note: %s is not needed: %s\n", key, config.SupportOf(key).Reason)
			}
			if strict && warned {
				return usagef("%s has warnings, and --strict is set", cfg.File)
			}
			fmt.Fprintf(out, "The configuration in %s is valid.\n", cfg.File)
			return nil
		},
	}
	flags.register(check)
	check.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors")
	return check
}

// checkConfig loads the files that a configuration names, and prints its warnings.
func checkConfig(cmd *cobra.Command, cfg *config.Config) (warned bool, err error) {
	loaded, err := loadSecurity(cfg, metadata.Empty())
	if err != nil {
		return false, usageError{err}
	}
	printWarnings(cmd.OutOrStdout(), cfg)
	return printFindings(cmd.OutOrStdout(), loaded.Findings(cmd.Context())) || len(cfg.Warnings) > 0, nil
}

func printWarnings(out io.Writer, cfg *config.Config) {
	for _, w := range cfg.Warnings {
		fmt.Fprintln(out, "warning:", w.Text)
	}
}

// printFindings reports whether any finding is more than a note.
func printFindings(out io.Writer, findings []finding.Finding) (warned bool) {
	for _, f := range findings {
		label := "note:"
		if f.Level != finding.Note {
			label, warned = "warning:", true
		}
		fmt.Fprintln(out, label, termsafe.Line(f.Text))
	}
	return warned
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
