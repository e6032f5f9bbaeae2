package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

func newStorageCommand() *cobra.Command {
	return group("storage", "Format and inspect log directories",
		newFormatCommand(), newInfoCommand(), newRandomUUIDCommand(), newVersionMappingCommand(), newFeatureDependenciesCommand())
}

// configFlags say which node's directories are meant.
type configFlags struct {
	file      string
	overrides []string
}

func (f *configFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "the node's server.properties")
	cmd.Flags().StringArrayVar(&f.overrides, "override", nil, "KEY=VALUE that overrides the file (repeatable)")
}

func (f *configFlags) given() bool {
	return f.file != "" || len(config.FromEnvironment(os.Environ())) > 0
}

// named reports whether a flag, and not only the environment, gives a configuration.
func (f *configFlags) named() bool { return f.file != "" || len(f.overrides) > 0 }

// load reads the file that --config names, or what the environment says.
func (f *configFlags) load(cmd *cobra.Command) (*config.Config, error) {
	if !f.given() {
		return nil, usagef("%s needs --config", cmd.CommandPath())
	}
	cfg, err := config.Load(f.file, os.Environ(), f.overrides)
	if err != nil {
		return nil, usageError{err}
	}
	return cfg, nil
}

// loadOffline is load for commands that serve no clients, to which an unsupported
// guard is only a warning.
func (f *configFlags) loadOffline(cmd *cobra.Command) (*config.Config, error) {
	cfg, guards, err := f.loadGuarded(cmd)
	for _, problem := range guards {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the node will not start:", problem)
	}
	return cfg, err
}

// directories returns the arguments, or else the configured directories, that of the metadata log first.
func (f *configFlags) directories(cmd *cobra.Command, args []string) ([]string, error) {
	if len(args) == 0 {
		if !f.given() {
			return nil, usagef("%s takes --config or log directories; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		cfg, err := f.loadOffline(cmd)
		if err != nil {
			return nil, err
		}
		return cfg.Dirs.All(), nil
	}
	if f.named() {
		return nil, usagef("%s takes either --config or directories; --override requires --config", cmd.CommandPath())
	}
	return args, nil
}

// invocation returns how the user named the configuration, for suggested commands.
func invocation(overrides []string) offline.Invocation {
	id, _ := envClusterID()
	return offline.Invocation{Overrides: overrides, ClusterID: id}
}

// loadGuarded is load for commands that report unsupported guards themselves.
func (f *configFlags) loadGuarded(cmd *cobra.Command) (cfg *config.Config, guards []string, err error) {
	cfg, err = f.load(cmd)
	if guarded, ok := errors.AsType[*config.GuardError](err); ok {
		return guarded.Config, guarded.Problems, nil
	}
	return cfg, nil, err
}

// asUsage gives a mistake in the options its exit code.
func asUsage(err error) error {
	if _, ok := errors.AsType[*offline.InvalidError](err); ok {
		return usageError{err}
	}
	return err
}

func newRandomUUIDCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "random-uuid",
		Short:   "Generate a cluster ID or directory ID",
		Example: "  klamm storage random-uuid",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			fmt.Fprintln(cmd.OutOrStdout(), protocol.NewUUID())
			return nil
		},
	}
}
