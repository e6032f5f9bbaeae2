package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/urlsecret"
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

func newConfigCommand() *cobra.Command {
	return group("config", "Show and change dynamic configs, and check a server.properties",
		newConfigDescribeCommand(), newConfigSetCommand(), newConfigUnsetCommand(), newConfigCheckCommand())
}

// configResource parses the first argument, which at least more others must follow.
func configResource(cmd *cobra.Command, args []string, more int) (admin.ConfigResource, error) {
	if len(args) <= more {
		return admin.ConfigResource{}, wrongArgs(cmd)
	}
	resource, err := parseConfigResource(args[0])
	if err != nil {
		return resource, usageError{err}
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
	var flags clusterFlags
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
		ValidArgsFunction: first(flags.completeConfigResources),
		RunE: func(cmd *cobra.Command, args []string) error {
			resource, err := configResource(cmd, args, 0)
			if err != nil {
				return err
			}
			keys := args[1:]
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.ConfigEntry, error) {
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
					return !slices.Contains(keys, e.Name) && (len(keys) > 0 || e.IsDefault() && !all)
				}), err
			}, printConfigs)
		},
	}
	flags.register(cmd)
	flags.registerControllers(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include the defaults")
	return cmd
}

func printConfigs(w io.Writer, entries []admin.ConfigEntry) error {
	table := newTable(w, "CONFIG", "SOURCE", "VALUE")
	for _, e := range entries {
		table.row(e.Name, sourceWord(e.Source), configValue(e))
	}
	return table.Flush()
}

// sourceWord is one word, so that the columns of a table can be counted. The JSON has Kafka's names.
func sourceWord(source string) string {
	switch source {
	case "DYNAMIC_TOPIC_CONFIG":
		return "topic"
	case "DYNAMIC_GROUP_CONFIG":
		return "group"
	case "DYNAMIC_BROKER_CONFIG", "DYNAMIC_BROKER_LOGGER_CONFIG":
		return "broker"
	case "DYNAMIC_DEFAULT_BROKER_CONFIG":
		return "all-brokers"
	case "STATIC_BROKER_CONFIG":
		return "server.properties"
	case "DEFAULT_CONFIG":
		return "default"
	}
	return source
}

func configValue(e admin.ConfigEntry) string {
	switch {
	case e.Sensitive:
		return "(hidden)"
	case e.Value == nil:
		return ""
	}
	return grammar.WithUnit(e.Name, *e.Value)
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
	}, func(args []string) (admin.ConfigChanges, error) { return parseConfigChanges(args, nil) })
}

func newConfigUnsetCommand() *cobra.Command {
	return alterConfigsCommand(&cobra.Command{
		Use:   "unset RESOURCE KEY...",
		Short: "Return dynamic configs to their defaults",
		Long:  "Return dynamic configs to their defaults.\n\n" + configResources + changeThroughController,
		Example: `  klamm config unset topics/orders retention.ms
  klamm config unset brokers/1 listener.name.client.ssl.keystore.location --bootstrap-controller localhost:9093`,
	}, func(args []string) (admin.ConfigChanges, error) { return parseConfigChanges(nil, args) })
}

func alterConfigsCommand(cmd *cobra.Command, parse func([]string) (admin.ConfigChanges, error)) *cobra.Command {
	var flags clusterFlags
	cmd.ValidArgsFunction = first(flags.completeConfigResources)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		resource, err := configResource(cmd, args, 1)
		if err != nil {
			return err
		}
		changes, err := parse(args[1:])
		if err != nil {
			return err
		}
		return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
			if c.ConfigsBypassBrokers(resource) {
				warnf(cmd, "no broker checks a change that is sent to the controllers")
			}
			if flags.dryRun {
				return previewConfigs(ctx, cmd, &flags, c, resource, changes)
			}
			made, err := alterConfigs(ctx, cmd, c, resource, changes)
			if err != nil {
				return err
			}
			return flags.reportChanges(cmd, "altered", "configs of", resource.String(), made)
		})
	}
	flags.register(cmd)
	flags.registerControllers(cmd)
	flags.registerOnlyDryRun(cmd)
	return cmd
}

func previewConfigs(ctx context.Context, cmd *cobra.Command, flags *clusterFlags, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) error {
	if err := c.ValidateConfigs(ctx, resource, changes); err != nil {
		return err
	}
	compared, err := c.CompareConfigs(ctx, resource, changes)
	if err != nil {
		return err
	}
	explainConfigs(ctx, cmd, c, resource, changes)
	return show(cmd, flags, compared, func(w io.Writer, compared []admin.ConfigChange) error {
		table := newTable(w, "CONFIG", "VALUE", "NEW VALUE")
		for _, c := range compared {
			text := configChange(resource, c)
			table.row(text.name, text.old, text.new)
		}
		return table.Flush()
	})
}

// explainConfigs prints what new patterns match, and warns of likely mistakes. It leaves the standard
// output to the result.
func explainConfigs(ctx context.Context, cmd *cobra.Command, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) {
	for _, line := range c.PatternMatches(ctx, resource, changes) {
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: note:", termsafe.Line(line))
	}
	warnOfAll(cmd, c.ConfigWarnings(ctx, resource, changes))
}

// alterConfigs makes changes, warns of likely mistakes, and returns the old and the new values.
func alterConfigs(ctx context.Context, cmd *cobra.Command, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) (made []change, _ error) {
	compared, unreadable := c.CompareConfigs(ctx, resource, changes)
	if unreadable != nil && !isRefusal(unreadable) {
		return nil, unreadable
	}
	if err := c.AlterConfigs(ctx, resource, changes); err != nil {
		return nil, err
	}
	explainConfigs(ctx, cmd, c, resource, changes)
	for _, c := range compared {
		text := configChange(resource, c)
		switch {
		case unreadable != nil:
			text.old = unknownValue
		case c.Unset && c.Source != resource.OwnSource() && resource.Type == kmsg.ConfigResourceTypeBroker && resource.Name != "":
			// A broker does not describe a stored value that it ignores.
			warnf(cmd, "%s was not set on %s, or had no effect there", c.Name, resource)
		case c.Unset && c.Source != resource.OwnSource():
			warnf(cmd, "%s was not set on %s, so unsetting it changes nothing", c.Name, resource)
		case c.Sensitive && text.old == text.new:
			text.new = "(hidden, replaced)"
		}
		made = append(made, text)
	}
	return made, nil
}

// configChange says where a value comes from if that is not the resource, because config unset
// then undoes the change.
func configChange(resource admin.ConfigResource, c admin.ConfigChange) change {
	replaced := c.Value != nil && c.NewValue != nil && *c.Value != *c.NewValue
	c.Value, c.NewValue = withoutSecrets(c.Name, c.Value), withoutSecrets(c.Name, c.NewValue)
	inherited := func(e admin.ConfigEntry) string {
		value := cmp.Or(configValue(e), `""`)
		switch {
		case e.Source == "" || e.Value == nil && (e.IsDefault() || !e.Sensitive):
			return notSet
		case e.Source == resource.OwnSource():
			return value
		case e.IsDefault():
			return value + " by default"
		}
		return value + " from " + sourceWord(e.Source)
	}
	text := change{name: c.Name, old: inherited(c.ConfigEntry), new: "(default)"}
	switch {
	case !c.Unset:
		text.new = cmp.Or(configValue(admin.ConfigEntry{Name: c.Name, Value: c.NewValue, Sensitive: c.Sensitive}), `""`)
	case c.Fallback != nil:
		text.new = inherited(*c.Fallback)
	}
	if replaced && text.old == text.new {
		text.new += " (replaced)"
	}
	return text
}

// withoutSecrets hides the credentials and the query of a URL.
func withoutSecrets(key string, value *string) *string {
	if value == nil {
		return nil
	}
	return new(urlsecret.HideInConfig(key, *value))
}

// parseAssignments reads KEY=VALUE words. Durations and sizes may have units.
func parseAssignments(words []string) (map[string]string, error) {
	values := make(map[string]string)
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if _, twice := values[key]; twice {
			return nil, usagef("%q is given twice", key)
		} else if !ok || key == "" {
			return nil, usagef("%q: expected KEY=VALUE", config.HideSecrets(word))
		}
		values[key] = grammar.WithoutUnit(key, value)
	}
	return values, nil
}

func parseConfigChanges(set, unset []string) (admin.ConfigChanges, error) {
	values, err := parseAssignments(set)
	changes := make(admin.ConfigChanges)
	for key, value := range values {
		changes[key] = &value
	}
	for _, key := range unset {
		if name, _, ok := strings.Cut(key, "="); ok || changes[key] != nil {
			return nil, usagef("%q is to be unset, so it takes no value", name)
		}
		changes[key] = nil
	}
	return changes, err
}
