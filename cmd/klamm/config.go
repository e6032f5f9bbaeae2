package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

const configResources = `RESOURCE is topics/NAME, groups/NAME, brokers/ID, broker-loggers/ID, or brokers for the
default of all brokers. A name without a kind is a topic, unless it is a number.`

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
		Long:  "Show the given configs, or those that differ from the defaults.\n\n" + configResources,
		Example: `  klamm config describe topics/orders --all
  klamm config describe brokers/1 log.retention.ms`,
		ValidArgsFunction: first(flags.completeConfigResources),
		RunE: func(cmd *cobra.Command, args []string) error {
			resource, err := configResource(cmd, args, 0)
			if err != nil {
				return err
			}
			keys := args[1:]
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.ConfigEntry, error) {
				entries, err := c.Configs(ctx, resource)
				for _, key := range keys {
					if err == nil && !slices.ContainsFunc(entries, func(e admin.ConfigEntry) bool { return e.Name == key }) {
						err = fmt.Errorf("%s has no config %q; --all lists its configs", resource, key)
					}
				}
				return slices.DeleteFunc(entries, func(e admin.ConfigEntry) bool {
					return !slices.Contains(keys, e.Name) && (len(keys) > 0 || e.IsDefault() && !all)
				}), err
			}, printConfigs)
		},
	}
	flags.register(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include the defaults")
	return cmd
}

func printConfigs(w io.Writer, entries []admin.ConfigEntry) error {
	table := newTable(w, "CONFIG", "SOURCE", "VALUE")
	for _, e := range entries {
		table.row(e.Name, e.Source, configValue(e))
	}
	return table.Flush()
}

func configValue(e admin.ConfigEntry) string {
	switch {
	case e.Sensitive:
		return "(hidden)"
	case e.Value == nil:
		return ""
	}
	return *e.Value
}

func newConfigSetCommand() *cobra.Command {
	return alterConfigsCommand(&cobra.Command{
		Use:   "set RESOURCE KEY=VALUE...",
		Short: "Set dynamic configs",
		Long: `Set dynamic configs. If the cluster refuses one of them, it sets none. The resource's other
configs stay as they are. Durations and sizes may have a unit, as in 7d or 1GiB.

The command does not ask for confirmation. With --dry-run, the cluster only validates the
change, and the command prints the present and the new values.

` + configResources,
		Example: `  klamm config set topics/orders retention.ms=1d cleanup.policy=compact,delete
  klamm config set brokers min.insync.replicas=2`,
	}, func(args []string) (admin.ConfigChanges, error) { return parseConfigChanges(args, nil) })
}

func newConfigUnsetCommand() *cobra.Command {
	return alterConfigsCommand(&cobra.Command{
		Use:     "unset RESOURCE KEY...",
		Short:   "Return dynamic configs to their defaults",
		Long:    "Return dynamic configs to their defaults.\n\n" + configResources,
		Example: `  klamm config unset topics/orders retention.ms`,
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
		if flags.dryRun {
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]plannedConfig, error) {
				return planConfigs(ctx, c, resource, changes)
			}, printPlannedConfigs)
		}
		return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
			if err := c.AlterConfigs(ctx, resource, changes); err != nil {
				return err
			}
			return flags.report(cmd, "altered", "configs of", resource.String())
		})
	}
	flags.register(cmd)
	flags.registerOnlyDryRun(cmd)
	return cmd
}

// plannedConfig is a config with its present value, and the change that a dry run has validated.
type plannedConfig struct {
	admin.ConfigEntry
	NewValue *string `json:"newValue"` // nil if unset or sensitive
	Unset    bool    `json:"unset"`
}

func planConfigs(ctx context.Context, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) (plan []plannedConfig, _ error) {
	if err := c.ValidateConfigs(ctx, resource, changes); err != nil {
		return nil, err
	}
	entries, err := c.Configs(ctx, resource)
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		key, known := config.DynamicKey(name)
		p := plannedConfig{ConfigEntry: admin.ConfigEntry{Name: name, Sensitive: !known || key.Type == config.Password}, Unset: changes[name] == nil}
		if i := slices.IndexFunc(entries, func(e admin.ConfigEntry) bool { return e.Name == name }); i >= 0 {
			p.ConfigEntry = entries[i]
		}
		if !p.Sensitive {
			p.NewValue = changes[name]
		}
		plan = append(plan, p)
	}
	return plan, err
}

func printPlannedConfigs(w io.Writer, plan []plannedConfig) error {
	table := newTable(w, "CONFIG", "VALUE", "NEW VALUE")
	for _, p := range plan {
		next := configValue(admin.ConfigEntry{Value: p.NewValue, Sensitive: p.Sensitive})
		if p.Unset {
			next = "(default)"
		}
		table.row(p.Name, configValue(p.ConfigEntry), next)
	}
	return table.Flush()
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
		values[key] = withoutUnit(key, value)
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
