package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
)

const configResources = `RESOURCE is topics/NAME, groups/NAME, brokers/ID, broker-loggers/ID, or brokers for the
default of all brokers.`

func newConfigCommand() *cobra.Command {
	return group("config", "Show and change dynamic configs, and check a server.properties",
		newConfigDescribeCommand(), newConfigSetCommand(), newConfigUnsetCommand(), newConfigCheckCommand())
}

// configResource parses the first argument, which at least more others must follow.
func configResource(cmd *cobra.Command, args []string, more int) (admin.ConfigResource, error) {
	if len(args) <= more {
		return admin.ConfigResource{}, wrongArgs(cmd)
	}
	resource, err := admin.ParseConfigResource(args[0])
	if err != nil {
		return resource, usageError{err}
	}
	return resource, nil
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
		Long:  "Set dynamic configs, all or none. The resource's other configs stay as they are.\n\n" + configResources,
		Example: `  klamm config set topics/orders retention.ms=86400000 cleanup.policy=compact,delete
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
		return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
			if err := c.AlterConfigs(ctx, resource, changes); err != nil {
				return err
			}
			return flags.report(cmd, "altered", "configs of", resource.String())
		})
	}
	flags.register(cmd)
	return cmd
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
