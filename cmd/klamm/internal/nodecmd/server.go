package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/node"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/node/starttopics"
)

type serverFlags struct {
	dev       bool
	data      string
	listen    string
	remoteDir string
	console   string
	registry  string
	overrides []string
	topics    []string
	logLevel  string
	logFormat string
}

// NewServer returns the command klamm server. The node reports the version in its log and metrics.
func NewServer(version string) *cobra.Command {
	var flags serverFlags
	cmd := &cobra.Command{
		Use:   "server FILE | server --dev",
		Short: "Run a node",
		Long: `Run a node until SIGTERM or SIGINT.

FILE is a Kafka server.properties. Its directories must be formatted (klamm storage
format), unless they are all empty and CLUSTER_ID is set. KAFKA_* variables override
the file or replace it, as in Kafka's container image: KAFKA_LOG_DIRS sets log.dirs,
"__" stands for "_", and "___" for "-".

With --dev, run a combined broker and controller for development. It formats an
empty or missing data directory, and refuses one that holds other data. It logs only
warnings and errors, unless --log-level is given.

A broker creates the missing topics of --create-topic and KAFKA_CREATE_TOPICS before
it is ready. The variable is a list such as orders:3:1,prices:1:1:compact.

Durations in JSON log lines are milliseconds.`,
		Example: `  klamm server --dev
  klamm server --dev --create-topic orders:3 --create-topic prices:1:1:compact
  klamm server --dev --data /tmp/klamm --listen localhost:19092 --console localhost:8080
  klamm server server.properties --override num.partitions=3`,
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.dev {
				return cli.NoArgs(cmd, args)
			}
			if len(args) == 0 && len(config.FromEnvironment(os.Environ())) > 0 {
				return nil
			}
			if len(args) != 1 {
				return cli.Usagef("klamm server needs the path of a server.properties, or --dev for a node without one")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := system.CheckNode(); err != nil { // before the directories are formatted
				return err
			}
			if flags.dev && !cmd.Flags().Changed("log-level") {
				flags.logLevel = "warn"
			}
			if cmd.Flags().Changed("schema-registry") && flags.console == "" {
				return cli.Usagef("--schema-registry requires --dev and --console, whose records it decodes; klamm has no registry of its own (docs/develop/schema-registry.md)")
			}
			log, err := newLogger(cmd.ErrOrStderr(), flags.logLevel, flags.logFormat)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("log-level") {
				applyLog4jVariables(log)
			}
			topics, err := topicsOverride(flags.topics)
			if err != nil {
				return err
			}
			flags.overrides = append(flags.overrides, topics...)
			if flags.dev {
				return runDev(cmd.Context(), version, flags, cmd.OutOrStdout(), log)
			}
			if cmd.Flags().Changed("data") || cmd.Flags().Changed("listen") {
				return cli.Usagef("--data and --listen require --dev; with a file, use --override to change log.dirs or listeners")
			}
			if cmd.Flags().Changed("console") {
				return cli.Usagef("--console requires --dev; for another node, run klamm console")
			}
			if cmd.Flags().Changed("remote-dir") {
				return cli.Usagef("--remote-dir requires --dev; with a file, set klamm.remote.url")
			}
			file := ""
			if len(args) > 0 {
				file = args[0]
			}
			return runFile(cmd.Context(), version, file, flags, log)
		},
	}
	cmd.Flags().BoolVar(&flags.dev, "dev", false, "run a development node without a configuration file")
	cmd.Flags().StringVar(&flags.data, "data", "", "with --dev: the data directory (default $XDG_DATA_HOME/klamm, or ~/.local/share/klamm)")
	cmd.Flags().StringVar(&flags.listen, "listen", "localhost:9092", "with --dev: HOST:PORT for clients; port 0 takes a free one")
	cmd.Flags().StringVar(&flags.remoteDir, "remote-dir", "", "with --dev: enable tiered storage in this directory, which is created if it is missing")
	cmd.Flags().StringVar(&flags.console, "console", "", "with --dev: also serve the web console, with changes allowed, on this loopback HOST:PORT")
	cmd.Flags().StringVar(&flags.registry, "schema-registry", "", "with --console: URL of a schema registry, with which the console decodes records")
	cmd.Flags().StringArrayVar(&flags.overrides, "override", nil, "KEY=VALUE that overrides the file (repeatable)")
	cmd.Flags().StringArrayVar(&flags.topics, "create-topic", nil, starttopics.Syntax+" of a topic to create unless it exists (repeatable)")
	cmd.Flags().StringVar(&flags.logLevel, "log-level", "info", "lowest level to log: debug, info, warn or error; --dev changes the default to warn")
	cmd.Flags().StringVar(&flags.logFormat, "log-format", "auto", "format of the log: json, text, or auto, which is text on a terminal and otherwise json")
	return cmd
}

func runFile(ctx context.Context, version, path string, flags serverFlags, log zerolog.Logger) error {
	cfg, err := config.Load(path, os.Environ(), flags.overrides)
	if err != nil {
		return cli.Usage(err)
	}
	logWarnings(cfg, log)
	if err := formatFromEnvironment(cfg, log); err != nil {
		return err
	}
	if err := migrate.CheckIdle(cfg); err != nil {
		return err
	}
	if err := offline.CheckStart(cfg, invocation(flags.overrides)); err != nil {
		return err
	}
	announce(cfg, log)
	return serve(ctx, cfg, node.Options{Log: log, Version: version})
}

// announce logs the advertised address of each broker listener. Most problems at a first start come
// from an advertised address that clients cannot reach.
func announce(cfg *config.Config, log zerolog.Logger) {
	for _, l := range cfg.Listeners.Broker {
		for _, told := range cfg.Listeners.Advertised {
			if told.Name == l.Name {
				log.Info().Str("listener", l.Name).Str("connects_to", l.Address()).Str("is_told", told.Address()).
					Msg("advertised listener")
				if !isLoopback(l.Host) && isLoopback(told.Host) {
					log.Warn().Str("listener", l.Name).Str("is_told", told.Address()).
						Msg("clients on other machines cannot connect: advertised.listeners names a loopback address")
				}
			}
		}
	}
}

// isLoopback reports whether a listener's host can be reached only from this machine. An empty host
// means all addresses of the machine, and so is not a loopback host.
func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || (ip != nil && ip.IsLoopback())
}

// serve runs the node. It returns nil after a requested shutdown.
func serve(ctx context.Context, cfg *config.Config, opts node.Options) error {
	log := opts.Log
	started := time.Now()
	raiseTimerSlack()
	log.Info().Str("version", opts.Version).Int32("node", int32(cfg.Node.ID)).Str("config", cfg.File).Msg("starting")
	err := node.RunWith(ctx, cfg, opts)
	if err != nil && !(ctx.Err() != nil && errors.Is(err, context.Canceled)) {
		return err
	}
	log.Info().Dur("uptime", time.Since(started)).Msg("stopped")
	return nil
}

// lines prints lines, for text that a person reads.
func lines(out io.Writer, text ...string) { fmt.Fprintln(out, strings.Join(text, "\n")) }
