package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

// completionTimeout keeps the shell responsive if the cluster is not.
const completionTimeout = 2 * time.Second

// CompleteFirst completes only the first argument.
func CompleteFirst(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, prefix)
	}
}

// plainName matches the names that are safe to insert into a command line. Clients choose group IDs.
var plainName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\pL\pN._/@+,][\pL\pN._/@+,-]*$`) })

// complete offers the names from the cluster that start with prefix, and none after an error.
func (f *ClusterFlags) complete(cmd *cobra.Command, prefix string, ask func(context.Context, *admin.Client) []string) (names []string, _ cobra.ShellCompDirective) {
	_ = f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		ctx, cancel := context.WithTimeout(ctx, completionTimeout)
		defer cancel()
		names = slices.DeleteFunc(ask(ctx, c), func(name string) bool { return !strings.HasPrefix(name, prefix) || !plainName().MatchString(name) })
		return nil
	})
	return names, cobra.ShellCompDirectiveNoFileComp
}

// CompleteTopics completes the name of a topic.
func (f *ClusterFlags) CompleteTopics(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return f.complete(cmd, prefix, func(ctx context.Context, c *admin.Client) (names []string) {
		topics, _ := c.Topics(ctx)
		for _, t := range topics {
			names = append(names, t.Name)
		}
		return names
	})
}

// CompleteGroups completes a group ID.
func (f *ClusterFlags) CompleteGroups(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return f.complete(cmd, prefix, func(ctx context.Context, c *admin.Client) (names []string) {
		groups, _ := c.Groups(ctx)
		for _, g := range groups {
			names = append(names, g.ID)
		}
		return names
	})
}

// CompleteConfigResources completes the kind of a config resource, and then the name of a topic or group.
func (f *ClusterFlags) CompleteConfigResources(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	kind, start, named := strings.Cut(prefix, "/")
	complete, ok := map[string]cobra.CompletionFunc{"topics": f.CompleteTopics, "groups": f.CompleteGroups}[kind]
	if !named || !ok {
		return []string{"topics/", "groups/", "brokers/", "broker-loggers/"}, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	names, directive := complete(cmd, args, start)
	for i, name := range names {
		names[i] = kind + "/" + name
	}
	return names, directive
}
