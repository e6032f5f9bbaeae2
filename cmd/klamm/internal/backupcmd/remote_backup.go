package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
)

// pointAge formats the time of a recovery point, which is 0 if there is none.
func pointAge(ms int64) string {
	if ms == 0 {
		return "none"
	}
	return fmt.Sprintf("%s (%v ago)", grammar.FormatTime(ms), time.Since(time.UnixMilli(ms)).Round(time.Second))
}

func printBackupStatus(table cli.Table, s *admin.RemoteStatus) {
	if b := s.Backup; b != nil {
		table.Row("backup", fmt.Sprintf("every %s, coordinated by broker %d", cli.FormatMillis(b.IntervalMs), b.Coordinator))
		table.Row("newest point", pointAge(b.NewestMs))
		table.Row("newest atomic point", pointAge(b.AtomicMs))
		for _, ms := range b.HeldMs {
			table.Row("held point", pointAge(ms))
		}
		for _, ms := range b.LostMs {
			table.Row("lost points up to", pointAge(ms))
		}
		if b.ExcludedTopics > 0 {
			table.Row("excluded topics", b.ExcludedTopics)
		}
	} else {
		table.Row("backup", "off; klamm backup enable turns it on")
	}
	if len(s.Restores) > 0 {
		table.Section("RESTORED TOPIC", "FROM STORE", "POINT", "STATE", "ERROR")
	}
	for _, r := range s.Restores {
		state := string(r.State)
		if r.State == metadata.RestoreLoading {
			state += fmt.Sprintf(", %d partition(s) loaded", r.LoadedPartitions)
		}
		table.Row(r.Topic, r.Store, grammar.FormatTime(r.PointMs), state, r.Error)
	}
}

func printStores(w io.Writer, stores []admin.BackupStore, withPoints bool) error {
	table := cli.NewTable(w, "STORE", "CLUSTER", "POINTS", "OLDEST", "NEWEST ATOMIC", "URL")
	for _, s := range stores {
		var atomicMs int64
		if i := slices.IndexFunc(s.Points, func(id point.ID) bool { return id.Atomic }); i >= 0 {
			atomicMs = s.Points[i].TimeMs
		}
		table.Row(s.ID, s.ClusterID, len(s.Points), grammar.FormatTime(s.Points[len(s.Points)-1].TimeMs), pointAge(atomicMs), s.URL)
	}
	if withPoints {
		table.Section("STORE", "POINT", "ATOMIC")
		for _, s := range stores {
			for _, id := range s.Points {
				table.Row(s.ID, grammar.FormatTime(id.TimeMs), id.Atomic)
			}
		}
	}
	return table.Flush()
}

func verifyOffline(cmd *cobra.Command, flags *cli.ClusterFlags, backup *cli.BackupFlags, options admin.VerifyOptions) error {
	store, err := backup.Find(cmd)
	if err != nil {
		return err
	}
	defer cli.NewReadDisplay(cmd).Show(func() (string, int64, int64) { return "the backup", 0, 0 })()
	result := &admin.RemoteVerification{Partitions: []admin.RemoteCheck{}}
	if result.Backup, err = admin.VerifyBackupWith(cmd.Context(), store, options); err != nil {
		return err
	}
	return errors.Join(cli.Show(cmd, flags, result, printRemoteVerification), backupVerdict(result.Backup))
}

func printBackupCheck(w io.Writer, b *admin.BackupCheck) error {
	table := cli.NewTable(w, "backup in store", b.Store)
	table.Row("points", fmt.Sprintf("%d intact, %d broken, %d expired", b.Whole, b.Broken, b.Expired))
	table.Row("newest intact atomic point", pointAge(b.NewestWholeMs))
	var faults []string
	for _, f := range b.Faults {
		text := fmt.Sprintf("%s; it affects the points from %s to %s", f.Message, grammar.FormatTime(f.OldestMs), grammar.FormatTime(f.NewestMs))
		if len(f.Topics) > 0 {
			text += ", in " + strings.Join(f.Topics, ", ")
		}
		faults = append(faults, text)
	}
	for _, l := range b.Missing {
		faults = append(faults, "the bucket has lost "+l.String())
	}
	if b.Repairing > 0 {
		table.Row("repair", fmt.Sprintf("the brokers check %d object(s) within an hour, and replace those that the newest point needs", b.Repairing))
	}
	table.Notes("fault", faults)
	return table.Flush()
}

func backupVerdict(b *admin.BackupCheck) error {
	switch {
	case b == nil:
	case len(b.Faults) > 0:
		return fmt.Errorf("%d object(s) of the backup are missing or damaged; see docs/operate/runbook.md#the-bucket-has-lost-objects", len(b.Faults))
	case len(b.Missing) > 0:
		return errors.New("recovery points are missing; see docs/operate/runbook.md#the-bucket-has-lost-objects")
	case b.NewestWholeMs == 0:
		return errors.New("no atomic recovery point is among those checked; klamm cluster health says why")
	}
	return nil
}

func releasePoint(cmd *cobra.Command, flags *cli.ClusterFlags, store *cli.BucketFlags, text string) error {
	at, err := grammar.Time(text, time.Now())
	if err != nil {
		return cli.Usagef("--point: %q is not the time of a point, such as 2026-01-31T12:00:00.250Z; klamm backup status lists the held ones", text)
	}
	bucket, err := store.Open(cmd)
	if err != nil {
		return err
	}
	return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		plan, err := c.PlanPointReleaseIn(ctx, bucket, at)
		if err != nil {
			return err
		}
		question := "Let this point expire, although it may have the last copy of records?"
		if len(plan.Holds) == 0 {
			question = "Stop reporting this loss?"
		}
		if proceed, err := cli.Preview(cmd, flags, plan, printPointRelease, question); !proceed {
			return err
		}
		if err := plan.Release(ctx); err != nil {
			return err
		}
		return flags.Report(cmd, "released", "point", grammar.FormatTime(plan.PointMs))
	})
}

func printPointRelease(w io.Writer, r *admin.PointRelease) error {
	if r.Loss != nil {
		if _, err := fmt.Fprintln(w, "the bucket has lost", r.Loss); err != nil || len(r.Holds) == 0 {
			return err
		}
	}
	table := cli.NewTable(w, "TOPIC", "TOPIC ID", "HELD SINCE", "REASON")
	for _, h := range r.Holds {
		table.Row(h.Topic, h.TopicID, grammar.FormatTime(h.SinceMs), "it "+h.Cause())
	}
	return table.Flush()
}
