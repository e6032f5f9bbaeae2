package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/urlsecret"
)

// ConfigsFlag adds the repeatable flag --config KEY=VALUE. It also accepts -c, but the help omits that form,
// because -c names a node's file in all other commands.
func ConfigsFlag(cmd *cobra.Command, configs *[]string, usage string) {
	cmd.Flags().StringArrayVarP(configs, "config", "c", nil, usage)
	// The parser keeps its own index of shorthands. MarkShorthandDeprecated would print a notice at each use.
	cmd.Flags().Lookup("config").Shorthand = ""
}

// SourceWord returns a config's source as one word, so that the columns of a table can be counted. The JSON has
// Kafka's names.
func SourceWord(source string) string {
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

// ConfigValue formats a value with its unit, and hides a sensitive one.
func ConfigValue(e admin.ConfigEntry) string {
	switch {
	case e.Sensitive:
		return "(hidden)"
	case e.Value == nil:
		return ""
	}
	return grammar.WithUnit(e.Name, *e.Value)
}

// PreviewConfigs is the dry run of AlterConfigs. The cluster validates the changes, and the command shows them.
func PreviewConfigs(ctx context.Context, cmd *cobra.Command, flags *ClusterFlags, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) error {
	if err := c.ValidateConfigs(ctx, resource, changes); err != nil {
		return err
	}
	compared, err := c.CompareConfigs(ctx, resource, changes)
	if err != nil {
		return err
	}
	explainConfigs(ctx, cmd, c, resource, changes)
	return Show(cmd, flags, compared, func(w io.Writer, compared []admin.ConfigChange) error {
		table := NewTable(w, "CONFIG", "VALUE", "NEW VALUE")
		for _, c := range compared {
			text := configChange(resource, c)
			table.Row(text.Name, text.Old, text.New)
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
	WarnOfAll(cmd, c.ConfigWarnings(ctx, resource, changes))
}

// AlterConfigs makes changes, warns of likely mistakes, and returns the old and the new values.
func AlterConfigs(ctx context.Context, cmd *cobra.Command, c *admin.Client, resource admin.ConfigResource, changes admin.ConfigChanges) (made []Change, _ error) {
	compared, unreadable := c.CompareConfigs(ctx, resource, changes)
	if unreadable != nil && !IsRefusal(unreadable) {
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
			text.Old = UnknownValue
		case c.Unset && c.Source != resource.OwnSource() && resource.Type == kmsg.ConfigResourceTypeBroker && resource.Name != "":
			// A broker does not describe a stored value that it ignores.
			Warnf(cmd, "%s was not set on %s, or had no effect there", c.Name, resource)
		case c.Unset && c.Source != resource.OwnSource():
			Warnf(cmd, "%s was not set on %s, so unsetting it changes nothing", c.Name, resource)
		case c.Sensitive && text.Old == text.New:
			text.New = "(hidden, replaced)"
		}
		made = append(made, text)
	}
	return made, nil
}

// configChange says where a value comes from if that is not the resource, because config unset
// then undoes the change.
func configChange(resource admin.ConfigResource, c admin.ConfigChange) Change {
	replaced := c.Value != nil && c.NewValue != nil && *c.Value != *c.NewValue
	c.Value, c.NewValue = withoutSecrets(c.Name, c.Value), withoutSecrets(c.Name, c.NewValue)
	inherited := func(e admin.ConfigEntry) string {
		value := cmp.Or(ConfigValue(e), `""`)
		switch {
		case e.Source == "" || (e.Value == nil && (e.IsDefault() || !e.Sensitive)):
			return NotSet
		case e.Source == resource.OwnSource():
			return value
		case e.IsDefault():
			return value + " by default"
		}
		return value + " from " + SourceWord(e.Source)
	}
	text := Change{Name: c.Name, Old: inherited(c.ConfigEntry), New: "(default)"}
	switch {
	case !c.Unset:
		text.New = cmp.Or(ConfigValue(admin.ConfigEntry{Name: c.Name, Value: c.NewValue, Sensitive: c.Sensitive}), `""`)
	case c.Fallback != nil:
		text.New = inherited(*c.Fallback)
	}
	if replaced && text.Old == text.New {
		text.New += " (replaced)"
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

// ParseAssignments reads KEY=VALUE words. Durations and sizes may have units.
func ParseAssignments(words []string) (map[string]string, error) {
	values := make(map[string]string)
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if _, twice := values[key]; twice {
			return nil, Usagef("%q is given twice", key)
		} else if !ok || key == "" {
			return nil, Usagef("%q: expected KEY=VALUE", config.HideSecrets(word))
		}
		values[key] = grammar.WithoutUnit(key, value)
	}
	return values, nil
}

// ParseConfigChanges reads the KEY=VALUE words to set, and the keys to unset.
func ParseConfigChanges(set, unset []string) (admin.ConfigChanges, error) {
	values, err := ParseAssignments(set)
	changes := make(admin.ConfigChanges)
	for key, value := range values {
		changes[key] = &value
	}
	for _, key := range unset {
		if name, _, ok := strings.Cut(key, "="); ok || changes[key] != nil {
			return nil, Usagef("%q is to be unset, so it takes no value", name)
		}
		changes[key] = nil
	}
	return changes, err
}
