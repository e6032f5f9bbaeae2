package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/wire/problem"
)

type remoteStatusFlags struct {
	cli.ClusterFlags
	bucket          cli.BucketFlags
	offline, points bool
}

// remoteOverview lacks the status with --offline, and the stores without a bucket.
type remoteOverview struct {
	*admin.RemoteStatus
	Stores []admin.BackupStore `json:"stores,omitzero"`
	// Dependencies are the points of those stores that cannot be restored without another store.
	Dependencies []admin.BackupDependency `json:"dependencies,omitempty"`
}

func newRemoteStatusCommand() *cobra.Command {
	var flags remoteStatusFlags
	cmd := &cobra.Command{
		Use:   "status [TOPIC...]",
		Short: "Show the state of tiered topics, the backup and restores",
		Long: `Show which offsets of each tiered partition are in the bucket and on its leader, and the
problems of tiered storage. UPLOAD LAG counts the closed segments that are not uploaded yet.
Also show the newest recovery points and the restored topics. With --config, list the backups
of all clusters in the bucket.

The command asks the brokers, and needs Describe on the cluster and on the topics. It exits
with 1 if a broker does not respond, or reports a problem that is more than a warning.`,
		Example: `  klamm backup status
  klamm backup status orders --json
  klamm backup status --offline --points -c server.properties`,
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.offline && (len(args) > 0 || cli.NamesCluster(cmd)) {
				return cli.Usagef("--offline takes neither topics nor a cluster")
			} else if flags.offline {
				return flags.show(cmd, nil, "")
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				status, err := c.RemoteStatus(ctx, cli.WholeTopics(args)...)
				if errors.Is(err, admin.ErrNoRemoteStorage) {
					return fmt.Errorf("the backup is off: %w", err)
				}
				if err != nil {
					return err
				}
				err = errors.Join(flags.show(cmd, status, status.StoreID), cli.Incomplete(status.Missing))
				if err == nil && len(messagesOf(status.Problems, problem.Error)) > 0 {
					return cli.ExitCode(1)
				}
				return err
			})
		},
	}
	flags.Register(cmd)
	flags.bucket.Register(cmd)
	cmd.Flags().BoolVar(&flags.offline, "offline", false, "list only the backups in the bucket, without a cluster")
	cmd.Flags().BoolVar(&flags.points, "points", false, "list every recovery point in the bucket")
	return cmd
}

// show prints the brokers' status even if the bucket cannot be listed.
func (f *remoteStatusFlags) show(cmd *cobra.Command, status *admin.RemoteStatus, storeID string) (unlisted error) {
	overview := remoteOverview{RemoteStatus: status}
	if f.offline || f.points || f.bucket.Named() {
		bucket, err := f.bucket.Open(cmd)
		if err != nil {
			return err
		}
		var stores []admin.BackupStore
		if stores, unlisted = bucket.BackupStores(cmd.Context(), storeID); unlisted == nil {
			overview.Stores = append([]admin.BackupStore{}, stores...)
		} else if status == nil {
			return unlisted
		}
		for _, s := range overview.Stores {
			dependencies, err := s.Dependencies(cmd.Context())
			overview.Dependencies = append(overview.Dependencies, dependencies...)
			if err != nil {
				cli.Warnf(cmd, "cannot tell whether the points of store %s need another store: %v", s.ID, err)
			}
		}
	}
	return errors.Join(unlisted, cli.Show(cmd, &f.ClusterFlags, overview, func(w io.Writer, o remoteOverview) error {
		if status != nil {
			if err := printRemoteStatus(w, status); err != nil || o.Stores == nil {
				return err
			}
			fmt.Fprintln(w)
		}
		return errors.Join(printStores(w, o.Stores, f.points), printDependencies(w, o.Dependencies))
	}))
}

func printDependencies(w io.Writer, all []admin.BackupDependency) error {
	if len(all) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	table := cli.NewTable(w, "STORE", "POINTS FROM", "TO", "NEED STORE")
	for _, d := range all {
		table.Row(d.Store, grammar.FormatTime(d.OldestMs), grammar.FormatTime(d.NewestMs), d.Needs)
	}
	return table.Flush()
}

func messagesOf(problems []admin.Problem, severity problem.Severity) (messages []string) {
	for _, p := range problems {
		if p.Severity == severity {
			messages = append(messages, p.Message)
		}
	}
	return messages
}

func printRemoteStatus(w io.Writer, s *admin.RemoteStatus) error {
	table, brokers := cli.NewTable(w), make(map[string][]int32)
	for _, id := range slices.Sorted(maps.Keys(s.URLs)) {
		brokers[s.URLs[id]] = append(brokers[s.URLs[id]], id)
	}
	for _, url := range slices.Sorted(maps.Keys(brokers)) {
		table.Row("URL", url+" on brokers "+cli.FormatIDs(brokers[url]))
	}
	if len(s.Problems) == 0 {
		table.Row("state", "no broker reports a problem")
	}
	table.Row("store ID", cmp.Or(s.StoreID, "none yet; the backup or the first tiered topic creates it"))
	if s.HiddenTopics > 0 {
		table.Row("not shown", fmt.Sprint(s.HiddenTopics, " topic(s) that this principal may not describe"))
	}
	printBackupStatus(table, s)
	failing := slices.ContainsFunc(s.Partitions, func(p admin.RemotePartition) bool { return p.Error != "" })
	if len(s.Partitions) > 0 {
		table.Section(cli.WithColumns([]any{"TOPIC", "PARTITION", "LEADER", "REMOTE OFFSETS", "LOCAL OFFSETS", "REMOTE", "LOCAL", "UPLOAD LAG"}, failing, "ERROR")...)
	}
	for _, p := range s.Partitions {
		table.Row(cli.WithColumns([]any{
			p.Topic, p.Partition, cli.OrUnknown(int64(p.Leader)), offsetRange(p.LogStartOffset, p.RemoteEndOffset), offsetRange(p.LocalStartOffset, p.LogEndOffset),
			grammar.FormatSize(p.RemoteBytes), grammar.FormatSize(p.LocalBytes), grammar.FormatSize(p.LagBytes),
		}, failing, p.Error)...)
	}
	table.Notes("problem", messagesOf(s.Problems, problem.Error))
	table.Notes("warning", messagesOf(s.Problems, problem.Warning))
	return table.Flush()
}

// offsetRange formats the offsets up to an exclusive end, which is negative if it is unknown.
func offsetRange(from, to int64) string {
	switch {
	case to < 0:
		return "?"
	case to <= from:
		return "-"
	}
	return fmt.Sprintf("%d-%d", from, to-1)
}
