package offline

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// FormatOptions are the options of Kafka's storage tool, in its notation.
type FormatOptions struct {
	ClusterID string
	// IgnoreFormatted skips formatted directories, which are otherwise an error.
	IgnoreFormatted bool
	// Release selects the metadata.version and the default feature levels. Empty means the latest.
	Release string
	// Features are FEATURE=LEVEL pairs that differ from the release's.
	Features []string
	// SCRAM are credentials, such as SCRAM-SHA-256=[name=alice,password=secret].
	SCRAM []string

	// A controller of a dynamic quorum needs exactly one of these three.
	Standalone, NoInitialControllers bool
	InitialControllers               string // ID@HOST:PORT:DIRECTORY,...

	// Unattended says that no operator has confirmed that the cluster is new. A controller then
	// founds a quorum only together with all other voters, if none of them holds metadata.
	Unattended bool
}

// Formatted is a directory that Format has written.
type Formatted struct {
	Path string
	// Role is what the directory is for, such as "data directory".
	Role            string
	MetadataVersion feature.Level
}

// Format writes meta.properties into every directory of a node, and the bootstrap checkpoint
// into a controller's metadata log.
func Format(cfg *config.Config, opts FormatOptions) ([]Formatted, error) {
	p, err := newFormatPlan(cfg, opts)
	if err != nil {
		return nil, err
	}
	dirs, err := p.write(cfg)
	var formatted []Formatted
	for _, dir := range dirs {
		formatted = append(formatted, Formatted{Path: dir, Role: p.role(cfg, dir), MetadataVersion: p.level})
	}
	return formatted, err
}

// formatPlan is what goes into unformatted directories.
type formatPlan struct {
	clusterID       string
	ignoreFormatted bool
	unattended      bool
	directory       protocol.UUID // of the directory with the metadata log

	// The rest is the bootstrap checkpoint of a controller.
	level   feature.Level
	records []record.Record
	quorum  snapshot.Quorum
}

func (p *formatPlan) role(cfg *config.Config, dir string) string {
	switch {
	case dir != cfg.Dirs.Metadata:
		return "data directory"
	case p.votes(cfg.Node.ID):
		return "dynamic metadata voter directory"
	case p.quorum.Voters != nil:
		return "dynamic metadata directory"
	}
	return "metadata directory"
}

// newFormatPlan decides what goes into the directories.
func newFormatPlan(cfg *config.Config, opts FormatOptions) (formatPlan, error) {
	p := formatPlan{clusterID: opts.ClusterID, ignoreFormatted: opts.IgnoreFormatted, unattended: opts.Unattended, directory: protocol.NewUUID()}
	if err := p.setQuorum(cfg, opts); err != nil {
		return p, err
	}
	levels, err := parseFeatures(opts.Release, opts.Features)
	if err != nil {
		return p, err
	}
	if err := p.setFeatures(levels, len(cfg.Dirs.Log)); err != nil {
		return p, err
	}
	if len(opts.SCRAM) > 0 && !p.level.HasScram() {
		return p, invalidf("SCRAM is only supported in metadata.version 3.5-IV2 or later, and this cluster begins with %s", p.level)
	}
	for _, text := range opts.SCRAM {
		credential, err := parseScram(text)
		if err != nil {
			return p, invalidf("--add-scram: %w", err)
		}
		p.records = append(p.records, credential)
	}
	return p, nil
}

// write formats the directories that need it, and returns them. It inspects all of them
// before it writes anything.
func (p *formatPlan) write(cfg *config.Config) ([]string, error) {
	var missing []string
	for _, dir := range cfg.Dirs.All() {
		state, err := InspectDir(dir)
		switch {
		case err != nil:
			return nil, err
		case state.Kind == DirForeign:
			return nil, fmt.Errorf("%s is not empty: it holds %s", dir, state.Sample)
		case state.Kind == DirEmpty && strings.Contains(dir, "${"):
			return nil, invalidf("the directory %s contains an unresolved reference; set config.providers as docs/reference/configs.md#config-providers describes", dir)
		case state.Kind == DirEmpty:
			missing = append(missing, dir)
		case !p.ignoreFormatted:
			return nil, fmt.Errorf("%s is already formatted for node %d of cluster %s; --ignore-formatted skips it and formats the others", dir, state.Meta.NodeID, state.Meta.ClusterID)
		case state.Meta.ClusterID != p.clusterID:
			return nil, fmt.Errorf("%s belongs to cluster %s, not to %s", dir, state.Meta.ClusterID, p.clusterID)
		case state.Meta.NodeID != cfg.Node.ID:
			return nil, fmt.Errorf("%s belongs to node %d, not to %d", dir, state.Meta.NodeID, cfg.Node.ID)
		}
	}
	fsys := vfs.OS()
	for _, dir := range missing {
		meta := storage.MetaProperties{ClusterID: p.clusterID, NodeID: cfg.Node.ID, DirectoryID: protocol.NewUUID()}
		if dir == cfg.Dirs.Metadata {
			meta.DirectoryID = p.directory
		}
		// meta.properties goes last: a directory that has it is complete.
		if cfg.Node.IsController && dir == cfg.Dirs.Metadata {
			// What a killed format has left is replaced.
			if err := os.RemoveAll(filepath.Join(dir, MetadataLogDir)); err != nil {
				return nil, err
			}
			if err := writeBootstrap(fsys, dir, *p); err != nil {
				return nil, err
			}
		}
		if err := storage.Format(fsys, dir, meta, time.Now()); err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// writeBootstrap makes the metadata directory with the records that the first
// leader begins with.
func writeBootstrap(fsys vfs.FS, dir string, p formatPlan) error {
	metadata := filepath.Join(dir, MetadataLogDir)
	if err := os.MkdirAll(metadata, 0o755); err != nil {
		return err
	}
	if err := snapshot.WriteBootstrap(fsys, metadata, time.Now().UnixMilli(), p.quorum, p.records); err != nil {
		return err
	}
	if p.unattended {
		if err := raftlog.RequireAllVoters(metadata); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
