package offline

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Invocation is how the user named a node's configuration. Messages repeat it in the
// commands that they suggest.
type Invocation struct {
	Overrides []string // KEY=VALUE
	ClusterID string   // from the environment; empty if there is none
	// Migrating accepts the metadata log of one of several Kafka controllers. Describe then also
	// reports the stored configs that Kafka may not have applied.
	Migrating bool
}

// CheckStart returns why the node cannot start on its directories, and how to prepare them.
func CheckStart(cfg *config.Config, in Invocation) error {
	for _, dir := range cfg.Dirs.All() {
		state, err := InspectDir(dir)
		if err != nil && dir != cfg.Dirs.Metadata && !in.Migrating {
			continue // the node takes this directory offline, and serves the others
		}
		if err == nil {
			err = checkDir(cfg, dir, state, in)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkDir says why a node cannot start on a directory.
func checkDir(cfg *config.Config, dir string, state DirState, in Invocation) error {
	switch {
	case state.Kind == DirForeign:
		return fmt.Errorf("%s is not a log directory: it has no meta.properties and holds %s", dir, state.Sample)
	case state.Kind == DirEmpty:
		return fmt.Errorf("%s is not formatted. To format a new node, run\n\n    %s\n\nAll nodes of a cluster need the same cluster ID: take cluster.id from the meta.properties of another node, or for a new cluster run klamm storage random-uuid once. %sIf this node had data, check log.dirs first: a disk may not be mounted",
			dir, formatCommand(cfg, in), joinAdvice(cfg))
	case state.Meta.NodeID != cfg.Node.ID:
		return fmt.Errorf("%s belongs to node %d (node.id in its meta.properties), and %s says node.id=%d", dir, state.Meta.NodeID, cfg.File, cfg.Node.ID)
	case !in.Migrating && cfg.Node.IsController && dir == cfg.Dirs.Metadata && state.NoRaftStore && len(cfg.Quorum.Voters) > 1:
		return fmt.Errorf("%s has a metadata log without raft.db: if it comes from an Apache Kafka quorum of several controllers, run klamm storage migrate node (docs/operate/migration.md#migrate-the-controllers); if raft.db is lost, see docs/operate/runbook.md#a-lost-metadata-log. "+
			"If this node was a broker only, controller.quorum.voters cannot make it a voter: see docs/reference/quorum.md#change-a-nodes-roles", dir)
	}
	return nil
}

// unknownClusterID stands for an ID that only the operator knows. A shell rejects it.
const unknownClusterID = "<cluster-id>"

// formatCommand is the command that would format the node's directories. It makes up a
// cluster ID only for a node that is the whole quorum: any other must use its cluster's.
func formatCommand(cfg *config.Config, in Invocation) string {
	clusterID, extra := in.ClusterID, ""
	for _, dir := range cfg.Dirs.All() {
		if meta, err := storage.ReadMetaProperties(vfs.OS(), dir); err == nil {
			clusterID, extra = meta.ClusterID, " --ignore-formatted"
		}
	}
	switch {
	case clusterID != "":
		clusterID = shellWord(clusterID)
	case isWholeQuorum(cfg):
		clusterID = protocol.NewUUID().String()
	default:
		clusterID = unknownClusterID
	}
	if cfg.File != config.Environment {
		extra += " --config " + shellWord(cfg.File)
	}
	for _, override := range in.Overrides {
		if key, _, _ := strings.Cut(override, "="); config.IsSecret(key) {
			override = key + "=..."
		}
		extra += " --override " + shellWord(override)
	}
	if cfg.Node.IsController && len(listedVoters(cfg)) == 0 {
		extra += " " + firstControllers(cfg)
	}
	return "klamm storage format --cluster-id " + clusterID + extra
}

// listedVoters returns the controllers that found the quorum without a format option.
func listedVoters(cfg *config.Config) []config.Voter {
	return slices.Concat(cfg.Quorum.Voters, cfg.Quorum.Controllers)
}

func isWholeQuorum(cfg *config.Config) bool {
	voters := listedVoters(cfg)
	return cfg.Node.IsController && (len(voters) == 1 || (len(voters) == 0 && !namesOtherControllers(cfg)))
}

// firstControllers returns the format option for a controller of a dynamic quorum.
// A second standalone controller would split the cluster, so it is offered only
// if the configuration names no other controller.
func firstControllers(cfg *config.Config) string {
	if namesOtherControllers(cfg) {
		return "--no-initial-controllers"
	}
	return "--standalone"
}

// joinAdvice explains how a controller of a dynamic quorum joins one that exists.
func joinAdvice(cfg *config.Config) string {
	if cfg.Node.IsController && len(cfg.Quorum.Controllers) > 1 {
		return "If the cluster exists already, add --no-initial-controllers: the node then joins it, and becomes a voter by itself. "
	}
	if !cfg.Node.IsController || len(listedVoters(cfg)) > 0 || !namesOtherControllers(cfg) {
		return ""
	}
	return fmt.Sprintf("This command prepares the node to join an existing quorum: start it, and then run klamm cluster quorum replace %d if it was a voter before, or klamm cluster quorum add %[1]d. "+
		"For a new cluster, format all controllers with the same --initial-controllers instead (docs/reference/quorum.md#ways-to-form-a-quorum). ", cfg.Node.ID)
}

// namesOtherControllers reports whether a bootstrap server may be another node.
// It resolves no names: one name can stand for several controllers.
func namesOtherControllers(cfg *config.Config) bool {
	own := make(map[string]bool)
	hostname, _ := os.Hostname() // without it, fewer addresses count as this node's
	for _, l := range slices.Concat(cfg.Listeners.Controller, cfg.Listeners.AdvertisedController) {
		hosts, local := []string{l.Host}, []string{"localhost", "127.0.0.1"}
		if l.Host == "" || net.ParseIP(l.Host).IsUnspecified() {
			hosts = append(local, "::1", hostname)
		} else if slices.Contains(local, l.Host) {
			hosts = local
		}
		for _, l.Host = range hosts {
			own[strings.ToLower(l.Address())] = true
		}
	}
	return slices.ContainsFunc(cfg.Quorum.Bootstrap, func(server string) bool { return !own[strings.ToLower(server)] })
}

// shellWord is text as one word of a shell's command line.
func shellWord(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool {
		return !strings.ContainsRune("/._-=:,@+%", r) && (r < '0' || (r > '9' && r < 'A') || (r > 'Z' && r < 'a') || r > 'z')
	}) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	return text
}
