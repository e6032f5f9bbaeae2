package metadatacmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newRecoverCommand() *cobra.Command {
	var yes, asJSON, skipEpochs, onlyCompare bool
	var listener string
	cmd := &cobra.Command{
		Use:   "recover DIR...",
		Short: "Start a new quorum after permanently losing a majority of the voters",
		Long: `Make one directory the only voter of a new quorum, after so many controllers were
permanently lost that no leader can be elected. Stop all surviving controllers and
brokers, and pass each node's log directory that contains __cluster_metadata-0. The
command chooses the longest metadata log: it compares the last epochs, and then the offsets.

Changes that only the lost controllers had will be lost. Without --yes the command
reports what it would do and changes nothing. With --yes it backs up each file before
changing it. Recover only once: two recovered directories are two clusters. With tiered
storage, the new controller raises all leader epochs by 1,000 when it starts, and
skips producer IDs.

With --skip-epochs, the quorum stays as it is. The next controller only raises the leader
epochs and skips producer IDs. Use it on the directories of all voters after restoring
snapshots of a cluster that has a bucket, or when health reports remote_second_writer.
Stop every other copy of the cluster first.`,
		Example: `  klamm metadata recover /mnt/node1 /mnt/node4
  klamm metadata recover --yes /mnt/node1 /mnt/node4
  klamm metadata recover --skip-epochs --yes /mnt/node1`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("%s requires the directories of the surviving nodes; see %s --help", cmd.CommandPath(), cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if skipEpochs && listener != "" {
				return cli.Usagef("--skip-epochs changes no voter, so it takes no --listener")
			}
			if onlyCompare && (yes || skipEpochs || listener != "") {
				return cli.Usagef("--compare changes nothing, so it takes no --yes, --skip-epochs or --listener")
			}
			r, err := offline.OpenRecovery(args, listener)
			if err != nil {
				return cli.AsUsage(err)
			}
			defer r.Close()
			switch {
			case onlyCompare && asJSON:
				return cli.WriteJSON(cmd.OutOrStdout(), r.Plan())
			case onlyCompare:
				printSurvivors(cmd.OutOrStdout(), r.Plan())
				return nil
			case skipEpochs:
				return runSkipEpochs(cmd.OutOrStdout(), r, yes, asJSON)
			}
			return runRecovery(cmd.OutOrStdout(), r, yes, asJSON)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "perform the recovery instead of a dry run")
	cmd.Flags().StringVar(&listener, "listener", "", "NAME://HOST:PORT of the controller listener, required if the chosen node was not a voter of its dynamic quorum")
	cmd.Flags().BoolVar(&skipEpochs, "skip-epochs", false, "keep the quorum, and only skip the leader epochs and producer IDs that the bucket may know")
	cmd.Flags().BoolVar(&onlyCompare, "compare", false, "only name the directory with the latest metadata, even if no recovery is needed")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

func runRecovery(w io.Writer, r *offline.Recovery, yes, asJSON bool) (err error) {
	plan := r.Plan()
	if !asJSON {
		printSurvivors(w, plan)
	}
	if err := r.Check(); err != nil {
		return err
	}
	if !asJSON {
		printLosses(w, plan)
	}
	if yes {
		if plan, err = r.Apply(); err != nil {
			return err
		}
	}
	switch {
	case asJSON:
		return cli.WriteJSON(w, plan)
	case yes:
		printRecovered(w, plan)
	default:
		fmt.Fprintln(w, "\nNothing was changed. With --yes this directory becomes the only voter of a new quorum.")
	}
	return nil
}

func runSkipEpochs(w io.Writer, r *offline.Recovery, yes, asJSON bool) error {
	paths, err := r.VoterPaths()
	if err == nil && yes {
		err = r.SkipEpochs()
	}
	switch {
	case err != nil:
		return err
	case asJSON:
		return cli.WriteJSON(w, struct {
			Directories []string `json:"voterDirectories"`
			Applied     bool     `json:"applied"`
		}{paths, yes})
	case yes:
		fmt.Fprintf(w, "Marked %s. Mark the other voters too, and start the nodes.\n", strings.Join(paths, ", "))
	default:
		fmt.Fprintf(w, "Nothing was changed. With --yes the voters in %s skip leader epochs and producer IDs when they become active.\n", strings.Join(paths, ", "))
	}
	return nil
}

func printSurvivors(w io.Writer, p *offline.RecoveryPlan) {
	fmt.Fprintf(w, "cluster %s\n\n", p.ClusterID)
	t := cli.NewTable(w, "DIRECTORY", "NODE", "LAST OFFSET", "EPOCH", "WRITTEN", "SNAPSHOT", "RAFT LOG")
	for _, s := range p.Directories {
		snapshot, store := "-", "none"
		if s.SnapshotEnd > 0 {
			snapshot = fmt.Sprintf("below %d", s.SnapshotEnd)
		}
		if s.Store != nil {
			store = fmt.Sprintf("term %d, entry %d of term %d", s.Store.Term, s.Store.LastIndex, s.Store.LastTerm)
		} else if s.StoreError != "" {
			store = "not usable"
		}
		t.Row(s.Path, s.Node, s.LastOffset, s.LastEpoch, lastWritten(s), snapshot, store)
	}
	_ = t.Flush() // an error of w comes back at the next write
	for _, s := range p.Directories {
		if s.StoreError != "" {
			fmt.Fprintf(w, "%s: %s; using its metadata log instead\n", s.Path, s.StoreError)
		}
	}
	fmt.Fprintf(w, "\nThe longest is %s.\n", p.Chosen)
	for _, path := range p.LaterCopies {
		fmt.Fprintf(w, "The kept copy %s has later metadata. To use it, see klamm manual docs/reference/quorum.md#undo-a-metadata-reset\n", path)
	}
}

func lastWritten(s offline.Survivor) string {
	if s.Written.IsZero() {
		return "-"
	}
	return s.Written.Format("2006-01-02T15:04:05.000Z")
}

func printLosses(w io.Writer, p *offline.RecoveryPlan) {
	if len(p.Missing) > 0 {
		fmt.Fprintf(w, "Of the voters (%s) these are missing: %s. Any changes they committed after offset %d (%s) will be lost:\n"+
			"changes to topics, leaders, ISRs, configs, users and ACLs.\n",
			offline.JoinIDs(p.Voters, ", "), offline.JoinIDs(p.Missing, ", "), p.Chosen.LastOffset, lastWritten(p.Chosen))
	}
	if p.Uncommitted > 0 {
		fmt.Fprintf(w, "The last %d record(s) may never have been committed. Recovery will commit them.\n", p.Uncommitted)
	}
	for _, s := range p.Directories {
		if s.LastOffset > p.Chosen.LastOffset {
			fmt.Fprintf(w, "%s ends at offset %d, but in an older epoch, so its extra records appear to be uncommitted.\n", s, s.LastOffset)
		}
	}
}

// printRecovered says what was done. The runbook alone has the next steps, because they depend on the platform.
func printRecovered(w io.Writer, p *offline.RecoveryPlan) {
	fmt.Fprintf(w, "\n%s is the only voter of a new quorum now, starting at epoch %d.\nBackups of the changed files:\n", p.Chosen, p.Epoch)
	for _, path := range p.Backups {
		fmt.Fprintln(w, " ", path)
	}
	fmt.Fprintf(w, "\nA node whose file lacks klamm.quorum.controllers now needs this line:\n  %s\n", p.Setting)
	fmt.Fprintln(w, "For the next steps, see klamm manual docs/operate/runbook.md#a-lost-quorum")
}
