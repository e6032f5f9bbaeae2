package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newTopicCheckCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "check",
		Short: "List the topics that break the topic policies",
		Long: `Show the klamm.policy keys that the active controller applies, and the existing topics that break
them. The command asks every running broker for the topics' configs, so it also finds a default
in a broker's own file. It exits with code 1 if there is a violation.

It needs Describe on the cluster, and DescribeConfigs on the topics. docs/operate/policies.md says
how to set the policies.`,
		Example: `  klamm topic check`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				check, err := c.CheckTopics(ctx)
				if err != nil {
					return err
				}
				var violated error
				if n := check.ViolatingTopics(); n > 0 {
					violated = fmt.Errorf("%d of %d topic(s) break the policies; correct them with klamm topic alter, or add them to klamm.policy.exempt.topics", n, check.Topics)
				}
				return errors.Join(cli.Show(cmd, &flags, check, printTopicCheck), violated, cli.Incomplete(check.Problems))
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func printTopicCheck(w io.Writer, check *admin.TopicCheck) error {
	if len(check.Policies) == 0 {
		_, err := fmt.Fprintln(w, "no topic policy is set")
		return err
	}
	table := cli.NewTable(w, "POLICY", "VALUE")
	for _, key := range slices.Sorted(maps.Keys(check.Policies)) {
		table.Row(key, check.Policies[key])
	}
	if len(check.Violations) > 0 {
		table.Section("TOPIC", "POLICY", "HAS", "LIMIT")
	}
	for _, v := range check.Violations {
		table.Row(v.Topic, v.Rule, v.Value, v.Limit)
	}
	if err := table.Flush(); err != nil || len(check.Violations)+len(check.Problems) > 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "\nall %d topic(s) follow the policies\n", check.Topics)
	return err
}
