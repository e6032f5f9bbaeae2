package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
)

// The cluster of a command without flags.
const (
	serverVariable        = "KLAMM_BOOTSTRAP_SERVER"
	commandConfigVariable = "KLAMM_COMMAND_CONFIG"
	defaultServer         = "localhost:9092"
)

// clusterFlags are the flags of every command that connects to a cluster.
type clusterFlags struct {
	servers, controllers []string
	timeout              time.Duration
	commandConfig        string
	asJSON, yes, dryRun  bool
	wait                 bool // for an unreachable cluster, even without --timeout
}

// registerConnection adds the flags that name a cluster and log in to it.
func (f *clusterFlags) registerConnection(cmd *cobra.Command) {
	cmd.Flags().StringSliceVarP(&f.servers, "bootstrap-server", "b", nil,
		"comma-separated HOST:PORT list of brokers (default $"+serverVariable+", or "+defaultServer+")")
	cmd.Flags().DurationVar(&f.timeout, "timeout", admin.DefaultTimeout, "how long to try an operation; if given, also how long to wait for the cluster")
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "",
		"file of Kafka client properties: security.protocol, ssl.* and sasl.* (default $"+commandConfigVariable+")")
}

// register adds the flags of a command that prints text or JSON.
func (f *clusterFlags) register(cmd *cobra.Command) {
	f.registerConnection(cmd)
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print the result as JSON")
}

// registerWaiting is register for a command that always waits for an unreachable cluster.
func (f *clusterFlags) registerWaiting(cmd *cobra.Command) {
	f.register(cmd)
	f.wait, cmd.Flags().Lookup("timeout").Usage = true, "how long to try"
}

// registerControllers adds --bootstrap-controller.
func (f *clusterFlags) registerControllers(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.controllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers")
}

// given reports whether a flag names the cluster.
func (f *clusterFlags) given() bool { return len(f.servers)+len(f.controllers) > 0 }

// config validates the flags, and applies the variables and defaults.
func (f *clusterFlags) config(cmd *cobra.Command) (cfg admin.Config, err error) {
	cfg = admin.Config{
		Timeout: f.timeout, Wait: f.wait || cmd.Flags().Changed("timeout"), KafkaOpts: os.Getenv("KAFKA_OPTS"),
		OnDelay: func(reason error) { fmt.Fprintln(cmd.ErrOrStderr(), "klamm: still trying:", reason) },
	}
	switch {
	case f.timeout <= 0:
		return cfg, usagef("--timeout must be positive, got %v", f.timeout)
	case len(f.servers) > 0 && len(f.controllers) > 0:
		return cfg, usagef("%s takes one of --bootstrap-server and --bootstrap-controller", cmd.CommandPath())
	case len(f.controllers) > 0:
		cfg.Controllers, err = parseAddresses("--bootstrap-controller", f.controllers)
	case cmd.Flags().Changed("bootstrap-server"):
		// An empty shell variable must not select the default cluster.
		cfg.Servers, err = parseAddresses("--bootstrap-server", f.servers)
	case cmd.Flags().Changed("bootstrap-controller"):
		_, err = parseAddresses("--bootstrap-controller", nil)
	default:
		cfg.Servers, err = parseAddresses(serverVariable, strings.Split(cmp.Or(os.Getenv(serverVariable), defaultServer), ","))
	}
	if file := cmp.Or(f.commandConfig, os.Getenv(commandConfigVariable)); err == nil && file != "" {
		if cfg.Properties, err = config.LoadClient(file, os.Environ()); err != nil {
			return cfg, usagef("--command-config: %w", err)
		}
	}
	return cfg, err
}

func parseAddresses(source string, texts []string) (addresses []string, _ error) {
	if len(texts) == 0 {
		return nil, usagef("%s is empty; expected HOST:PORT", source)
	}
	for _, text := range texts {
		if strings.HasPrefix(text, ":") {
			text = "localhost" + text
		}
		address, err := config.ParseAddress(text)
		if err != nil {
			return nil, usagef("%s: %w", source, err)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// with calls do with a client of the cluster.
func (f *clusterFlags) with(cmd *cobra.Command, do func(context.Context, *admin.Client) error) error {
	cfg, err := f.config(cmd)
	if err != nil {
		return err
	}
	c, err := admin.New(cfg)
	if err != nil {
		return usagef("--command-config %s: %w", cmp.Or(f.commandConfig, os.Getenv(commandConfigVariable)), err)
	}
	defer c.Close()
	return do(cmd.Context(), c)
}

// query runs one operation and shows its result.
func query[T any](cmd *cobra.Command, flags *clusterFlags, ask func(*admin.Client, context.Context) (T, error), print func(io.Writer, T) error) error {
	return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
		result, err := ask(c, ctx)
		if err != nil {
			return err
		}
		return show(cmd, flags, result, print)
	})
}
