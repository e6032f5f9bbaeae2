package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/security/clientfile"
)

// New returns the command klamm mirror.
func New() *cobra.Command {
	cmd := cli.Group("mirror", "Copy topics from another cluster, with their offsets",
		newMirrorCreateCommand(), newMirrorAlterCommand(), newMirrorStatusCommand(), newMirrorPauseCommand(), newMirrorResumeCommand(),
		newMirrorCompareCommand(), newMirrorVerifyCommand(), newMirrorResolveCommand(), newMirrorRecopyCommand(),
		newMirrorCopyAccessCommand(), newMirrorPromoteCommand(), newMirrorFailoverCommand(), newMirrorDeleteCommand())
	cmd.Long = `A mirror copies topics and group offsets from another cluster, its source, and preserves every
offset. The source may be klamm, or Kafka 2.1 or later, and is only read. Mirrored topics can be
read here, and refuse writes until they are promoted.

  1. Give each broker klamm.mirror.sources.dir, with the source's client properties in NAME.properties.
  2. klamm mirror create NAME     starts the copy
  3. klamm mirror status NAME     shows the lag
  4. klamm mirror promote NAME    makes topics writable without loss, or refuses
     klamm mirror failover NAME   makes them writable without the source

The commands connect to the cluster that gets the copy. Changes need Alter and AlterConfigs on it.
docs/operate/move-in.md and docs/operate/standby.md have the steps.`
	return cmd
}

// sourceFlags are the flags of a command that also reads a mirror's source.
type sourceFlags struct {
	cli.ClusterFlags
	sourceFile string
}

func (f *sourceFlags) register(cmd *cobra.Command) {
	f.ClusterFlags.Register(cmd)
	cmd.Flags().StringVar(&f.sourceFile, "source-config", "", "file of client properties for the source, with bootstrap.servers (required)")
}

// sourceConfig takes the address and the login from the file alone. Those of a profile or a variable are the other cluster's.
func (f *sourceFlags) sourceConfig(cmd *cobra.Command) (admin.Config, error) {
	cfg := admin.Config{
		Timeout: f.Timeout, Wait: cmd.Flags().Changed("timeout"), KafkaOpts: os.Getenv("KAFKA_OPTS"), ReadLimit: cli.DefaultReadLimit,
		PropertiesFlag: "--source-config",
		OnDelay:        func(reason error) { fmt.Fprintln(cmd.ErrOrStderr(), "klamm: still trying the source:", reason) },
	}
	settings, ignored, err := clientfile.ReadSource(f.sourceFile, os.Environ())
	if err != nil {
		return cfg, err
	}
	cli.WarnOfIgnored(cmd, f.sourceFile, ignored)
	p := clientfile.Properties(settings)
	p.Unalias()
	if p.Text(clientfile.ProtocolKey) == "" && p.UsesSASL() {
		p[clientfile.ProtocolKey] = "PLAINTEXT"
		cli.Warnf(cmd, "%s has no %s, so its login is not used", f.sourceFile, clientfile.ProtocolKey)
	}
	if err := cmp.Or(p.CheckInUse(), p.Translate(cfg.KafkaOpts)); err != nil {
		return cfg, err
	}
	if strings.EqualFold(p.Text(clientfile.VerifyKey), "false") && p.MayUseTLS() {
		cli.Warnf(cmd, "%s=false: anyone on the network can pose as the source", clientfile.VerifyKey)
	}
	cfg.Properties = settings
	cfg.Servers, err = cli.ParseAddresses("bootstrap.servers", cli.SplitAddresses(settings["bootstrap.servers"]))
	return cfg, err
}

// withSource calls do with clients of the cluster and of the source.
func (f *sourceFlags) withSource(cmd *cobra.Command, do func(ctx context.Context, c, source *admin.Client) error) error {
	if f.sourceFile == "" {
		return cli.Usagef("%s needs --source-config FILE, with the source's bootstrap.servers and login", cmd.CommandPath())
	}
	cfg, err := f.sourceConfig(cmd)
	var source *admin.Client
	if err == nil {
		source, err = admin.New(cfg)
	}
	if err != nil {
		return cli.Usagef("--source-config %s: %w", f.sourceFile, err)
	}
	defer source.Close()
	return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error { return do(ctx, c, source) })
}

func newMirrorCreateCommand() *cobra.Command {
	return withMirrorPatterns(true, &cobra.Command{
		Use:   "create NAME --topics REGEX --source-config FILE",
		Short: "Start to copy topics and group offsets",
		Long: `Create a mirror. The brokers reach its source with NAME.properties in their klamm.mirror.sources.dir.
The command prints the matching topics, what the mirror leaves out, missing permissions on the source
and the SCRAM users to create here, and asks. Topics that match later are copied too.

While a mirror exists, only brokers of klamm with klamm.mirror.sources.dir can join the cluster.
If a broker cannot use the source, the command exits with 1. The mirror stays, and starts once the file is right.`,
		Example: `  klamm mirror create old --topics '.*' --groups '.*' --source-config old.properties
  klamm mirror create old --topics 'orders|shop\..*' --source-config old.properties --dry-run`,
	})
}

func newMirrorAlterCommand() *cobra.Command {
	return withMirrorPatterns(false, &cobra.Command{
		Use:   "alter NAME --source-config FILE",
		Short: "Change which topics and groups a mirror copies",
		Long: `Replace the patterns of a mirror, or override a config. A topic that no longer matches is still copied,
until you promote or delete it. An empty pattern matches nothing.`,
		Example: `  klamm mirror alter old --topics 'orders|refunds' --source-config old.properties`,
	})
}

// withMirrorPatterns completes create and alter.
func withMirrorPatterns(create bool, cmd *cobra.Command) *cobra.Command {
	var flags sourceFlags
	flags.register(cmd)
	flags.RegisterDryRun(cmd)
	topics := cmd.Flags().String("topics", "", "regular expression for the whole names of the topics to copy")
	groups := cmd.Flags().String("groups", "", "regular expression for the whole names of the groups whose offsets to copy")
	overrides := cmd.Flags().StringArray("topic-config", nil, "KEY=VALUE that replaces the source's value in all topics; KEY= follows the source again")
	cmd.Args = cli.OneArg("name")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		settings := admin.MirrorSettings{Name: args[0]}
		values, err := cli.ParseAssignments(*overrides)
		if err != nil {
			return err
		}
		settings.TopicConfigs = overrideChanges(values)
		maps.DeleteFunc(values, func(key, value string) bool { return value == "" && slices.Contains(mirrorstate.CopiedConfigs(), key) })
		if cmd.Flags().Changed("topics") {
			settings.Topics = topics
		}
		if cmd.Flags().Changed("groups") {
			settings.Groups = groups
		}
		plan, verb, question := (*admin.Client).PlanMirrorChange, "altered", "Alter mirror %s?"
		switch {
		case create && *topics == "":
			return cli.Usagef("%s needs --topics, such as --topics '.*' for all", cmd.CommandPath())
		case create:
			plan, verb, question = (*admin.Client).PlanMirror, "created", "Create mirror %s? Brokers of Kafka and of earlier releases cannot join afterwards."
		case settings.Topics == nil && settings.Groups == nil && settings.TopicConfigs == nil:
			return cli.Usagef("%s needs --topics or --groups, or --topic-config", cmd.CommandPath())
		}
		if err := (mirrorstate.Definition{Name: args[0], ClusterID: "unknown", Topics: *topics, Groups: *groups, Overrides: values}).Validate(); err != nil {
			return cli.Usage(err)
		}
		return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
			p, err := plan(c, ctx, source, settings)
			if err != nil {
				return err
			}
			if proceed, err := cli.Preview(cmd, &flags.ClusterFlags, p, printMirrorPlan, fmt.Sprintf(question, p.Name)); !proceed {
				return err
			}
			if err := c.ApplyMirror(ctx, p); err != nil {
				return err
			}
			return flags.Report(cmd, verb, "mirror", p.Name)
		})
	}
	return cmd
}

// overrideChanges returns nil for no values. An empty value removes an override.
func overrideChanges(values map[string]string) *admin.ConfigChanges {
	if len(values) == 0 {
		return nil
	}
	changes := make(admin.ConfigChanges)
	for key, value := range values {
		changes[key] = nil
		if value != "" {
			changes[key] = &value
		}
	}
	return &changes
}

// thereAndHere prints a number of the source, and the copy's if it differs.
func thereAndHere(there, here int) string {
	if there == here {
		return fmt.Sprint(here)
	}
	return fmt.Sprintf("%d -> %d", there, here)
}

func printMirrorPlan(w io.Writer, p *admin.MirrorPlan) error {
	table := cli.NewTable(w, "TOPIC", "PARTITIONS", "SIZE", "COPY", "REPLICAS")
	for _, t := range p.Topics {
		size, action := "?", "continues"
		if t.Bytes >= 0 {
			size = grammar.FormatSize(t.Bytes)
		}
		if t.New {
			action = "starts"
		}
		table.Row(t.Name, t.Partitions, size, action, thereAndHere(t.SourceReplicas, t.Replicas))
	}
	fmt.Fprintf(table, "\nThe source is the cluster %s. %d group(s) match.\n", termsafe.Line(p.SourceClusterID), len(p.Groups))
	var conflicts []string
	for _, name := range p.Conflicts {
		conflicts = append(conflicts, name+" is not copied, because this cluster has a topic of that name")
	}
	table.Notes("conflict", conflicts)
	table.Notes("missing permission on the source", p.MissingPermissions)
	if len(p.Users) > 0 {
		table.Notes("SCRAM users to create here, with klamm user set", []string{strings.Join(p.Users, ", ")})
	}
	table.Notes("warning", p.Warnings)
	return table.Flush()
}

// mirrorChange is a command that shows a mirror, asks, and changes it.
type mirrorChange struct {
	verb, question string
	check          func(*admin.Mirror) error
	run            func(context.Context, *admin.Client, *admin.Mirror) error
}

func (change mirrorChange) complete(cmd *cobra.Command) *cobra.Command {
	var flags cli.ClusterFlags
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Args = cli.OneArg("name")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
			m, err := c.Mirror(ctx, args[0])
			if err == nil && change.check != nil {
				err = change.check(m)
			}
			if err != nil {
				return err
			}
			if proceed, err := cli.Preview(cmd, &flags, m, printMirror, fmt.Sprintf(change.question, m.Name)); !proceed {
				return err
			}
			if err := change.run(ctx, c, m); err != nil {
				return err
			}
			return flags.Report(cmd, change.verb, "mirror", m.Name)
		})
	}
	return cmd
}

func newMirrorPauseCommand() *cobra.Command {
	return mirrorChange{
		verb: "paused", question: "Pause mirror %s? Records that the source deletes meanwhile are never copied.",
		run: func(ctx context.Context, c *admin.Client, m *admin.Mirror) error { return c.PauseMirror(ctx, m.Name) },
	}.complete(&cobra.Command{
		Use:   "pause NAME",
		Short: "Stop the copy for now",
		Long: `Stop copying records, new topics, configs and group offsets. The topics can still be read,
and their copied configs can be changed, as before a failover.`,
		Example: `  klamm mirror pause old`,
	})
}

func newMirrorResumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resume NAME",
		Short: "Continue the copy",
		Long: `Continue a paused mirror, and the topics that an unfinished promote or failover has paused.
The command also shows the gaps, which are offsets that the source had deleted before they were
copied. It removes those notes, so that they no longer count as problems. A config that was changed
here during the pause gets the source's value again.`,
		Example: `  klamm mirror resume old`,
	}
	return mirrorChange{
		verb: "resumed", question: "Resume mirror %s, and forget its gaps?",
		run: func(ctx context.Context, c *admin.Client, m *admin.Mirror) error {
			// The status lists only some of the notes, and --json --yes shows no status.
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					if p.Skipped != "" {
						cli.Warnf(cmd, "removing the note of %s-%d: %s", t.Name, p.Partition, p.Skipped)
					}
				}
			}
			return c.ResumeMirror(ctx, m)
		},
	}.complete(cmd)
}

func newMirrorDeleteCommand() *cobra.Command {
	return mirrorChange{
		verb: "deleted", question: "Delete mirror %s? Its topics stay, and late writes on the source are no longer reported.", check: (*admin.Mirror).CheckDeletion,
		run: func(ctx context.Context, c *admin.Client, m *admin.Mirror) error { return c.DeleteMirror(ctx, m.Name) },
	}.complete(&cobra.Command{
		Use:   "delete NAME",
		Short: "Remove a mirror whose topics are promoted",
		Long: `Remove a mirror. Its promoted topics stay. The command refuses while a topic is not promoted.
To give up the copy, pause the mirror, delete its topics, and then delete the mirror.`,
		Example: `  klamm mirror delete old`,
	})
}

func newMirrorCopyAccessCommand() *cobra.Command {
	var flags sourceFlags
	var node cli.NodeFlags
	var options admin.AccessOptions
	cmd := &cobra.Command{
		Use:   "copy-access NAME --source-config FILE",
		Short: "Add the source's ACLs and quotas",
		Long: `Add the source's ACLs and quotas that this cluster lacks. Nothing is changed or removed. A mirror
never does this by itself, because the source must not control access here.

The command refuses ACLs that could lock out the brokers or the command itself. To tell, it needs
the authorizer's settings from --config. On the source's cluster, it needs Describe and DescribeConfigs.`,
		Example: `  klamm mirror copy-access old --source-config old.properties -c server.properties`,
		Args:    cli.OneArg("name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if options.SkipACLs && options.ForceACLs {
				return cli.Usagef("%s takes one of --skip-acls and --force-acls", cmd.CommandPath())
			}
			if node.Given() {
				cfg, _, err := node.LoadGuarded(cmd)
				if err != nil {
					return err
				}
				options.Authorization = cfg.Authorization
			}
			return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
				p, err := c.PlanAccessCopy(ctx, source, args[0], options)
				if err != nil {
					return err
				}
				if p.Settings[0].Added+p.Settings[1].Added == 0 {
					return cli.Show(cmd, &flags.ClusterFlags, p, printAccessPlan)
				}
				if proceed, err := cli.Preview(cmd, &flags.ClusterFlags, p, printAccessPlan, "Add these ACLs and quotas?"); !proceed {
					return err
				}
				if err := p.Run(ctx); err != nil {
					return err
				}
				return cli.Show(cmd, &flags.ClusterFlags, p, func(w io.Writer, p *admin.AccessPlan) error {
					_, err := fmt.Fprintf(w, "added %d quota(s) and %d ACL(s)\n", p.Settings[0].Added, p.Settings[1].Added)
					return err
				})
			})
		},
	}
	flags.register(cmd)
	flags.RegisterDryRun(cmd)
	node.Register(cmd)
	cmd.Flags().BoolVar(&options.SkipACLs, "skip-acls", false, "add only the quotas")
	cmd.Flags().BoolVar(&options.ForceACLs, "force-acls", false, "add the ACLs even if they might lock out the brokers or this command")
	return cmd
}

func printAccessPlan(w io.Writer, p *admin.AccessPlan) error {
	table := cli.NewTable(w, "KIND", "NEW", "EXISTING")
	for _, s := range p.Settings {
		table.Row(s.Kind, s.Added, s.Existing)
	}
	table.Notes("new ACL", p.ACLs)
	table.Notes("warning", p.Warnings)
	return table.Flush()
}
