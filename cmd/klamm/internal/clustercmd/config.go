package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

const configResources = `RESOURCE is topics/NAME, groups/NAME, brokers/ID, broker-loggers/ID, or brokers for the
default of all brokers. A name without a kind is a topic, unless it is a number.`

const changeThroughController = `

With --bootstrap-controller, the change goes straight to the active controller. Use that to repair
a dynamic config that keeps a broker from starting, such as a wrong login or a key store that is
gone. No broker checks such a change. The command refuses the values that a broker with default
settings would refuse, but it cannot test a file or a login. A broker that cannot load the new
value logs an error and keeps its old settings, and may refuse to start.

A majority of the controllers must be running. If they are brokers too, start them for the repair
with --override process.roles=controller, and with only their controller listener in listeners.`

// NewConfig returns the command klamm config. Package main adds config check, which reads a node's files.
func NewConfig() *cobra.Command {
	return cli.Group("config", "Show and change dynamic configs, and check a server.properties",
		newConfigDescribeCommand(), newConfigSetCommand(), newConfigUnsetCommand())
}

// configResource parses the first argument, which at least more others must follow.
func configResource(cmd *cobra.Command, args []string, more int) (admin.ConfigResource, error) {
	if len(args) <= more {
		return admin.ConfigResource{}, cli.WrongArgs(cmd)
	}
	resource, err := parseConfigResource(args[0])
	if err != nil {
		return resource, cli.Usage(err)
	}
	return resource, nil
}

// parseConfigResource also takes a topic's bare name, and the paths that klamm metadata prints.
func parseConfigResource(text string) (admin.ConfigResource, error) {
	if path := grammar.Name(text, "config"); path != text {
		if path == "brokers/<default>" {
			path = "brokers"
		}
		return admin.ParseConfigResource(strings.ReplaceAll(path, "%2F", "/"))
	}
	resource, err := admin.ParseConfigResource(text)
	// A number may mean a broker, and a kind alone is an incomplete resource.
	_, notID := grammar.NodeID(text)
	_, notKind := admin.ParseConfigResource(text + "/0")
	if err != nil && notID != nil && notKind != nil && protocol.ValidateTopicName(text) == nil {
		return admin.TopicResource(text), nil
	}
	return resource, err
}

func newConfigDescribeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "describe RESOURCE [KEY...]",
		Short: "Show the configs of a topic, group or broker",
		Long: "Show the given configs, or those that differ from the defaults. SOURCE says where a value is set:\n" +
			"on the topic, group or broker, for all-brokers, in server.properties, or by default.\n\n" + configResources + `

With --bootstrap-controller, the command works while no broker runs. For brokers/ID, it then shows
only the dynamic configs. It reads them from the metadata log, which needs Alter and ClusterAction
on the cluster.`,
		Example: `  klamm config describe topics/orders --all
  klamm config describe brokers/1 log.retention.ms
  klamm config describe brokers/1 --bootstrap-controller localhost:9093`,
		ValidArgsFunction: cli.CompleteFirst(flags.CompleteConfigResources),
		RunE: func(cmd *cobra.Command, args []string) error {
			resource, err := configResource(cmd, args, 0)
			if err != nil {
				return err
			}
			keys := args[1:]
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.ConfigEntry, error) {
				entries, err := c.Configs(ctx, resource)
				missing := "%s has no config %q; --all lists its configs"
				if c.ConfigsBypassBrokers(resource) {
					missing = "%s has no dynamic config %q; only a running broker knows its other configs"
				}
				for _, key := range keys {
					if err == nil && !slices.ContainsFunc(entries, func(e admin.ConfigEntry) bool { return e.Name == key }) {
						err = admin.ConfigChanges{key: nil}.Explain(resource, fmt.Errorf(missing, resource, key))
					}
				}
				return slices.DeleteFunc(entries, func(e admin.ConfigEntry) bool {
					return !slices.Contains(keys, e.Name) && (len(keys) > 0 || (e.IsDefault() && !all))
				}), err
			}, printConfigs)
		},
	}
	flags.Register(cmd)
	flags.RegisterControllers(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include the defaults")
	return cmd
}

func printConfigs(w io.Writer, entries []admin.ConfigEntry) error {
	table := cli.NewTable(w, "CONFIG", "SOURCE", "VALUE")
	for _, e := range entries {
		table.Row(e.Name, cli.SourceWord(e.Source), cli.ConfigValue(e))
	}
	return table.Flush()
}

func newConfigSetCommand() *cobra.Command {
	return alterConfigsCommand(&cobra.Command{
		Use:   "set RESOURCE KEY=VALUE...",
		Short: "Set dynamic configs",
		Long: `Set dynamic configs. If the cluster refuses one of them, it sets none. The resource's other
configs stay as they are. Durations and sizes may have a unit, as in 7d or 1GiB.

The command prints the old and the new values, and warns of one that is almost certainly a
mistake. For a key that takes a regular expression, it also prints the topics that match.
It does not ask for confirmation. With --dry-run, the cluster only validates the change.

` + configResources + changeThroughController,
		Example: `  klamm config set topics/orders retention.ms=1d cleanup.policy=compact,delete
  klamm config set brokers min.insync.replicas=2`,
	}, func(args []string) (admin.ConfigChanges, error) { return cli.ParseConfigChanges(args, nil) })
}

func newConfigUnsetCommand() *cobra.Command {
	return alterConfigsCommand(&cobra.Command{
		Use:   "unset RESOURCE KEY...",
		Short: "Return dynamic configs to their defaults",
		Long:  "Return dynamic configs to their defaults.\n\n" + configResources + changeThroughController,
		Example: `  klamm config unset topics/orders retention.ms
  klamm config unset brokers/1 listener.name.client.ssl.keystore.location --bootstrap-controller localhost:9093`,
	}, func(args []string) (admin.ConfigChanges, error) { return cli.ParseConfigChanges(nil, args) })
}

func alterConfigsCommand(cmd *cobra.Command, parse func([]string) (admin.ConfigChanges, error)) *cobra.Command {
	var flags cli.ClusterFlags
	cmd.ValidArgsFunction = cli.CompleteFirst(flags.CompleteConfigResources)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		resource, err := configResource(cmd, args, 1)
		if err != nil {
			return err
		}
		changes, err := parse(args[1:])
		if err != nil {
			return err
		}
		return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
			if c.ConfigsBypassBrokers(resource) {
				cli.Warnf(cmd, "no broker checks a change that is sent to the controllers")
			}
			if flags.DryRun {
				return cli.PreviewConfigs(ctx, cmd, &flags, c, resource, changes)
			}
			made, err := cli.AlterConfigs(ctx, cmd, c, resource, changes)
			if err != nil {
				return err
			}
			return flags.ReportChanges(cmd, "altered", "configs of", resource.String(), made)
		})
	}
	flags.Register(cmd)
	flags.RegisterControllers(cmd)
	flags.RegisterOnlyDryRun(cmd)
	return cmd
}
