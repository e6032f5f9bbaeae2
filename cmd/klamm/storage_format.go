package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

// formatFlags are the options of Kafka's storage tool.
type formatFlags struct {
	configFlags
	clusterID            string
	ignoreFormatted      bool
	release              string
	features, scram      []string
	standalone           bool
	noInitialControllers bool
	initialControllers   string
}

func newFormatCommand() *cobra.Command {
	var flags formatFlags
	cmd := &cobra.Command{
		Use:   "format -t CLUSTER -c FILE",
		Short: "Format the directories of a new node",
		Long: `Write meta.properties into every log directory, and the initial metadata of a
controller. Format all nodes of a cluster with the same cluster ID, release,
features and credentials.

A controller of a dynamic quorum (controller.quorum.bootstrap.servers) needs one of:

  --standalone               on exactly one controller of a new cluster
  --initial-controllers      the same list on all controllers of a new cluster, with
                             a new DIRECTORY ID for each (klamm storage random-uuid)
  --no-initial-controllers   to join an existing quorum, also after a disk is lost

Brokers, and controllers of a static quorum (controller.quorum.voters), need none.`,
		Example: `  klamm storage format -t $(klamm storage random-uuid) -c server.properties
  klamm storage format -t CLUSTER -c FILE --release-version 4.3-IV0
  klamm storage format -t CLUSTER -c FILE --feature group.version=0
  klamm storage format -t CLUSTER -c FILE --standalone
  klamm storage format -t CLUSTER -c FILE --initial-controllers 1@one:9093:$ID1,2@two:9093:$ID2,3@three:9093:$ID3
  klamm storage format -t CLUSTER -c FILE --no-initial-controllers
  klamm storage format -t CLUSTER -c FILE --add-scram 'SCRAM-SHA-512=[name=admin,password=secret]'`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runFormat(cmd, flags) },
	}
	f := cmd.Flags()
	f.StringVarP(&flags.clusterID, "cluster-id", "t", "", "the cluster ID, from klamm storage random-uuid (default $CLUSTER_ID)")
	flags.register(cmd)
	f.BoolVarP(&flags.ignoreFormatted, "ignore-formatted", "g", false, "skip directories that are already formatted")
	f.StringVarP(&flags.release, "release-version", "r", "", "the release whose metadata.version and features the cluster begins with (default "+feature.Latest.String()+")")
	f.StringArrayVarP(&flags.features, "feature", "f", nil, "FEATURE=LEVEL that differs from the release's (repeatable)")
	f.StringArrayVarP(&flags.scram, "add-scram", "S", nil, "a credential, such as SCRAM-SHA-256=[name=alice,password=secret] (repeatable)")
	f.BoolVarP(&flags.standalone, "standalone", "s", false, "make this controller the only voter of a dynamic quorum")
	f.BoolVarP(&flags.noInitialControllers, "no-initial-controllers", "N", false, "join an existing dynamic quorum as an observer")
	f.StringVarP(&flags.initialControllers, "initial-controllers", "I", "", "the voters of a dynamic quorum, ID@HOST:PORT:DIRECTORY, separated by commas")
	return cmd
}

func runFormat(cmd *cobra.Command, flags formatFlags) error {
	source := "--cluster-id"
	if flags.clusterID == "" {
		flags.clusterID, source = envClusterID()
	}
	if flags.clusterID == "" {
		return usagef("%s needs --cluster-id (klamm storage random-uuid generates one) and --config", cmd.CommandPath())
	}
	if err := checkClusterID(flags.clusterID, source); err != nil {
		return err
	}
	cfg, err := flags.loadOffline(cmd)
	if err != nil {
		return err
	}
	printWarnings(cmd.ErrOrStderr(), cfg)
	p, err := newFormatPlan(cfg, flags)
	if err != nil {
		return err
	}
	formatted, err := formatDirs(cfg, p)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	for _, dir := range formatted {
		kind := "data directory"
		switch {
		case dir == cfg.Dirs.Metadata && p.votes(cfg.Node.ID):
			kind = "dynamic metadata voter directory"
		case dir == cfg.Dirs.Metadata && p.quorum.Voters != nil:
			kind = "dynamic metadata directory"
		case dir == cfg.Dirs.Metadata:
			kind = "metadata directory"
		}
		fmt.Fprintf(out, "Formatting %s %s with metadata.version %s.\n", kind, dir, p.level)
	}
	if len(formatted) == 0 {
		fmt.Fprintln(out, "All of the log directories are already formatted.")
	}
	return nil
}

// newFormatPlan decides what goes into the directories. Its errors are mistakes
// of the caller, in the words of Kafka's tool where it has some.
func newFormatPlan(cfg *config.Config, flags formatFlags) (formatPlan, error) {
	p := formatPlan{clusterID: flags.clusterID, how: formatAll, directory: protocol.NewUUID()}
	if flags.ignoreFormatted {
		p.how = formatMissing
	}
	if err := p.setQuorum(cfg, flags); err != nil {
		return p, err
	}
	levels, err := parseFeatures(flags.release, flags.features)
	if err != nil {
		return p, err
	}
	if err := p.setFeatures(levels, len(cfg.Dirs.Log)); err != nil {
		return p, err
	}
	if len(flags.scram) > 0 && !p.level.HasScram() {
		return p, usagef("SCRAM is only supported in metadata.version 3.5-IV2 or later, and this cluster begins with %s", p.level)
	}
	for _, text := range flags.scram {
		credential, err := parseScram(text)
		if err != nil {
			return p, usagef("--add-scram: %w", err)
		}
		p.records = append(p.records, credential)
	}
	return p, nil
}

// setQuorum decides where the voters are: in the configuration, or in the
// checkpoint.
func (p *formatPlan) setQuorum(cfg *config.Config, flags formatFlags) error {
	chosen := 0
	for _, given := range []bool{flags.standalone, flags.noInitialControllers, flags.initialControllers != ""} {
		if given {
			chosen++
		}
	}
	dynamic := flags.standalone || flags.initialControllers != ""
	switch {
	case chosen > 1:
		return usagef("--standalone, --initial-controllers and --no-initial-controllers are mutually exclusive")
	case dynamic && len(cfg.Quorum.Voters) > 0:
		return usagef("You cannot specify controller.quorum.voters and format the node with --initial-controllers or --standalone. "+
			"If you want to use dynamic quorum, please remove controller.quorum.voters from %s and specify controller.quorum.bootstrap.servers instead.", cfg.File)
	case dynamic && !cfg.Node.IsController:
		return usagef("%s: process.roles has no controller, and only controllers vote: leave --standalone and --initial-controllers out", cfg.File)
	case !cfg.Node.IsController || len(cfg.Quorum.Voters) > 0:
		return nil
	case chosen == 0:
		return usagef("Because controller.quorum.voters is not set on this controller, you must specify one of the following: " +
			"--standalone, --initial-controllers, or --no-initial-controllers.")
	case flags.noInitialControllers:
		p.quorum = snapshot.Quorum{Version: 1}
		return nil
	}
	if flags.initialControllers != "" {
		voters, err := parseInitialControllers(flags.initialControllers, cfg.Listeners.AdvertisedController[0].Name)
		if err != nil {
			return usagef("--initial-controllers %s: %w", flags.initialControllers, err)
		}
		for _, v := range voters {
			if v.ID == cfg.Node.ID {
				p.directory = v.DirectoryID
			}
		}
		p.quorum = snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: voters}}
		return nil
	}
	voter := record.Voter{ID: cfg.Node.ID, MaxKRaft: 1}
	for _, l := range cfg.Listeners.AdvertisedController {
		if l.Host == "" {
			var err error
			if l.Host, err = os.Hostname(); err != nil {
				return fmt.Errorf("find this machine's name: %w; add %s with a host to advertised.listeners", err, l.Name)
			}
		}
		voter.Endpoints = append(voter.Endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: uint16(l.Port)})
	}
	voter.DirectoryID = p.directory
	p.quorum = snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: []record.Voter{voter}}}
	return nil
}

// votes tells whether a node is one of the voters that the quorum begins with.
func (p *formatPlan) votes(id protocol.NodeID) bool {
	return p.quorum.Voters != nil && slices.ContainsFunc(p.quorum.Voters.Voters, func(v record.Voter) bool { return v.ID == id })
}

// parseInitialControllers reads ID@HOST:PORT:DIRECTORY,... of controllers that all
// listen under the same name.
func parseInitialControllers(text, listener string) ([]record.Voter, error) {
	var voters []record.Voter
	for entry := range strings.SplitSeq(text, ",") {
		v, err := parseInitialController(strings.TrimSpace(entry))
		if err != nil {
			return nil, err
		}
		for _, other := range voters {
			if other.ID == v.ID {
				return nil, usagef("node %d is listed twice", v.ID)
			}
			if other.DirectoryID == v.DirectoryID {
				return nil, usagef("directory %s is listed twice", v.DirectoryID)
			}
		}
		v.Endpoints[0].Name = listener
		voters = append(voters, v)
	}
	slices.SortFunc(voters, func(a, b record.Voter) int { return cmp.Compare(a.ID, b.ID) })
	return voters, nil
}

// parseInitialController reads ID@HOST:PORT:DIRECTORY.
func parseInitialController(text string) (record.Voter, error) {
	at := strings.LastIndex(text, ":")
	if at < 0 {
		return record.Voter{}, usagef("%q: expected ID@HOST:PORT:DIRECTORY, with a directory ID from klamm storage random-uuid", text)
	}
	dir, err := protocol.ParseUUID(text[at+1:])
	if err != nil || dir == protocol.ZeroUUID {
		return record.Voter{}, usagef("%q is not a valid directory ID; klamm storage random-uuid generates one", text[at+1:])
	}
	voter, err := config.ParseVoter(text[:at])
	if err != nil {
		return record.Voter{}, err
	}
	if net.ParseIP(voter.Host).IsUnspecified() {
		return record.Voter{}, usagef("other nodes cannot connect to the wildcard address %s; use the controller's advertised address", voter.Address())
	}
	return record.Voter{
		ID: voter.ID, DirectoryID: dir, MaxKRaft: 1, Endpoints: []record.VoterEndpoint{{Host: voter.Host, Port: uint16(voter.Port)}},
	}, nil
}
