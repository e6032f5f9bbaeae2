package securitycmd

import (
	"context"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

const quotaLimits = `Users and client IDs, alone or together, have the limits producer_byte_rate,
consumer_byte_rate, request_percentage and controller_mutation_rate. An IP address has
connection_creation_rate.

Name the entity with flags, or as other commands print it: users/alice, User:alice,
user=alice, client-id=shop, ip=10.0.0.7, or 'user=<default>'.`

var quotaEntityTypes = []string{"user", "client-id", "ip"}

// NewQuota returns the command klamm quota.
func NewQuota() *cobra.Command {
	return cli.Group("quota", "Manage client quotas", newQuotaListCommand(), newQuotaSetCommand(), newQuotaUnsetCommand())
}

func newQuotaListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List client quotas",
		Example: `  klamm quota list`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, (*admin.Client).Quotas, printQuotas)
		},
	}
	flags.Register(cmd)
	return cmd
}

func printQuotas(w io.Writer, quotas []admin.Quota) error {
	table := cli.NewTable(w, "ENTITY", "LIMIT", "VALUE")
	for _, q := range quotas {
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			table.Row(q.Entity, key, quotaValue(key, q.Limits[key]))
		}
	}
	return table.Flush()
}

func quotaValue(key string, value float64) string {
	return grammar.WithUnit(key, strconv.FormatFloat(value, 'f', -1, 64))
}

func newQuotaSetCommand() *cobra.Command {
	return alterQuotaCommand(&cobra.Command{
		Use:   "set [ENTITY...] LIMIT=VALUE...",
		Short: "Set client quotas",
		Long:  "Set limits that each broker enforces for itself. Byte rates may have a unit.\n\n" + quotaLimits,
		Example: `  klamm quota set users/alice producer_byte_rate=10MiB
  klamm quota set --default client-id consumer_byte_rate=50000000 request_percentage=200`,
	}, func(args []string) (admin.QuotaChanges, error) {
		texts, err := cli.ParseAssignments(args)
		changes := make(admin.QuotaChanges)
		for key, text := range texts {
			value, err := strconv.ParseFloat(text, 64)
			if strings.HasSuffix(key, "_byte_rate") {
				var rate cli.ByteRate
				err = rate.Set(text)
				value = float64(rate)
			}
			changes[key] = &value
			if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
				if advice := admin.AdviseOnLimit(nil, key); advice != "" {
					return nil, cli.Usagef("%s", advice)
				}
				return nil, cli.Usagef("%s=%s: expected a number, which for a byte rate may have a unit such as MB or MiB", key, text)
			}
		}
		return changes, err
	})
}

func newQuotaUnsetCommand() *cobra.Command {
	return alterQuotaCommand(&cobra.Command{
		Use:     "unset [ENTITY...] LIMIT...",
		Short:   "Remove client quotas",
		Long:    "Remove limits of an entity.\n\n" + quotaLimits,
		Example: `  klamm quota unset --user alice producer_byte_rate`,
	}, func(args []string) (admin.QuotaChanges, error) {
		changes := make(admin.QuotaChanges)
		for _, key := range args {
			changes[key] = nil
		}
		return changes, nil
	})
}

func alterQuotaCommand(cmd *cobra.Command, parse func([]string) (admin.QuotaChanges, error)) *cobra.Command {
	var flags cli.ClusterFlags
	var defaults []string
	names := make(admin.QuotaEntity)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		entity := maps.Clone(names)
		maps.DeleteFunc(entity, func(kind string, _ *string) bool { return !cmd.Flags().Changed(kind) })
		for _, kind := range defaults {
			if entity[kind] != nil || !slices.Contains(quotaEntityTypes, kind) {
				return cli.Usagef("--default %q: expected user, client-id or ip, and no name for it", kind)
			}
			entity[kind] = nil
		}
		args, err := cutQuotaEntity(entity, args)
		if err != nil {
			return err
		}
		if user := entity["user"]; user != nil {
			warnOfUserPrefix(cmd, *user)
		}
		if len(args) == 0 {
			return cli.WrongArgs(cmd)
		} else if len(entity) == 0 {
			return cli.Usagef("%s needs --user, --client-id, --ip or --default, or an entity such as users/alice", cmd.CommandPath())
		}
		changes, err := parse(args)
		if err != nil {
			return err
		}
		return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
			made, err := alterQuota(ctx, cmd, c, entity, changes)
			if err != nil {
				return err
			}
			return flags.ReportChanges(cmd, "altered", "quota of", entity.String(), made)
		})
	}
	flags.Register(cmd)
	for _, kind := range quotaEntityTypes {
		names[kind] = cmd.Flags().String(kind, "", "the "+kind+" that the limits apply to")
	}
	cmd.Flags().StringSliceVar(&defaults, "default", nil, "apply the limits to every user, client-id or ip that has no limit of its own")
	return cmd
}

// alterQuota makes changes, warns of likely mistakes, and returns the old and the new values.
func alterQuota(ctx context.Context, cmd *cobra.Command, c *admin.Client, entity admin.QuotaEntity, changes admin.QuotaChanges) (made []cli.Change, _ error) {
	limits, unreadable := c.QuotaOf(ctx, entity)
	if unreadable != nil && !cli.IsRefusal(unreadable) {
		return nil, unreadable
	}
	if err := c.AlterQuota(ctx, entity, changes); err != nil {
		return nil, err
	}
	cli.WarnOfAll(cmd, changes.Warnings())
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		text := cli.Change{Name: key, Old: cli.NotSet, New: cli.NotSet}
		switch old, wasSet := limits[key]; {
		case unreadable != nil:
			text.Old = cli.UnknownValue
		case wasSet:
			text.Old = quotaValue(key, old)
		case changes[key] == nil:
			cli.Warnf(cmd, "%s had no %s of its own, so unsetting it changes nothing; klamm quota list shows the quotas", entity, key)
		}
		if changes[key] != nil {
			text.New = quotaValue(key, *changes[key])
		}
		made = append(made, text)
	}
	return made, nil
}
