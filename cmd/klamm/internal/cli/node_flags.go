package cli

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/config"
)

// NodeFlags name the configuration of a node.
type NodeFlags struct {
	File      string
	Overrides []string
}

// Register adds --config and --override.
func (f *NodeFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.File, "config", "c", "", "the node's server.properties")
	cmd.Flags().StringArrayVar(&f.Overrides, "override", nil, "KEY=VALUE that overrides the file (repeatable)")
}

// TakeFile accepts the configuration as the only argument, in place of --config.
func (f *NodeFlags) TakeFile(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && f.File == "" {
		f.File = args[0]
	} else if len(args) > 0 || !f.Given() {
		return Usagef("%s takes the path of one server.properties", cmd.CommandPath())
	}
	return nil
}

// Given reports whether --config or the environment gives a configuration.
func (f *NodeFlags) Given() bool {
	return f.File != "" || len(config.FromEnvironment(os.Environ())) > 0
}

// Named reports whether a flag, and not only the environment, gives a configuration.
func (f *NodeFlags) Named() bool { return f.File != "" || len(f.Overrides) > 0 }

// Load reads the file that --config names, or what the environment says.
func (f *NodeFlags) Load(cmd *cobra.Command) (*config.Config, error) {
	if !f.Given() {
		return nil, Usagef("%s needs --config", cmd.CommandPath())
	}
	cfg, err := config.Load(f.File, os.Environ(), f.Overrides)
	if err != nil {
		return nil, Usage(err)
	}
	return cfg, nil
}

// LoadOffline is like Load, for commands that serve no clients. An unsupported guard is only a warning.
func (f *NodeFlags) LoadOffline(cmd *cobra.Command) (*config.Config, error) {
	cfg, guards, err := f.LoadGuarded(cmd)
	for _, problem := range guards {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the node will not start:", problem)
	}
	return cfg, err
}

// Directories returns the arguments, or else the configured directories, that of the metadata log first.
func (f *NodeFlags) Directories(cmd *cobra.Command, args []string) ([]string, error) {
	if len(args) == 0 {
		if !f.Given() {
			return nil, Usagef("%s takes --config or log directories; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		cfg, err := f.LoadOffline(cmd)
		if err != nil {
			return nil, err
		}
		return cfg.Dirs.All(), nil
	}
	if f.Named() {
		return nil, Usagef("%s takes either --config or directories; --override requires --config", cmd.CommandPath())
	}
	return args, nil
}

// LoadGuarded is like Load, for commands that report unsupported guards themselves.
func (f *NodeFlags) LoadGuarded(cmd *cobra.Command) (cfg *config.Config, guards []string, err error) {
	cfg, err = f.Load(cmd)
	if guarded, ok := errors.AsType[*config.GuardError](err); ok {
		return guarded.Config, guarded.Problems, nil
	}
	return cfg, nil, err
}
