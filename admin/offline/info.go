package offline

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Info describes the directories of a node.
type Info struct {
	// Directories are those that are formatted.
	Directories []Directory `json:"directories"`
	Features    []Feature   `json:"features"`
	// Warnings are those of the configuration.
	Warnings []string `json:"warnings"`
	// Unsupported lists what the cluster uses and klamm lacks.
	Unsupported []Unsupported `json:"unsupported"`
	// Problems would keep the node from starting.
	Problems []string `json:"problems"`
}

// Directory is a formatted log directory.
type Directory struct {
	Path          string `json:"path"`
	Node          int32  `json:"node"`
	ClusterID     string `json:"clusterId"`
	DirectoryID   string `json:"directoryId"`
	CleanShutdown bool   `json:"cleanShutdown"`
}

// Feature is a finalized feature level.
type Feature struct {
	Name  string `json:"name"`
	Level int16  `json:"level"`
}

// Unsupported is a feature in use that klamm lacks.
type Unsupported = unsupported.Use

// Describe reads the directories of a node, which may be running.
func Describe(cfg *config.Config, in Invocation) (*Info, error) {
	info := &Info{Directories: []Directory{}, Features: []Feature{}, Warnings: []string{}, Unsupported: []Unsupported{}, Problems: []string{}}
	for _, w := range cfg.Warnings {
		info.Warnings = append(info.Warnings, w.Text)
	}
	for _, dir := range cfg.Dirs.All() {
		state, err := InspectDir(dir)
		if err != nil {
			return nil, err
		}
		if state.Kind == DirEmpty {
			info.problemf("%s is not formatted: %s", dir, formatCommand(cfg, in))
		} else if err := checkDir(cfg, dir, state, in); err != nil {
			info.problemf("%v", err)
		}
		if state.Kind == DirFormatted {
			info.addDirectory(dir, state.Meta)
		}
	}
	if len(info.Directories) == 0 || info.Directories[0].Path != cfg.Dirs.Metadata {
		return info, nil
	}
	img, err := info.readMetadata(filepath.Join(cfg.Dirs.Metadata, MetadataLogDir))
	if err != nil {
		return nil, err
	}
	uses := unsupported.InMetadata(img, cfg)
	if in.Migrating {
		uses = append(uses, unsupported.InMigration(img, cfg)...)
	}
	for _, use := range uses {
		if use.Guard {
			info.problemf("%s", use)
		} else {
			info.Unsupported = append(info.Unsupported, use)
		}
	}
	return info, nil
}

func (info *Info) problemf(format string, args ...any) {
	info.Problems = append(info.Problems, fmt.Sprintf(format, args...))
}

func (info *Info) addDirectory(path string, meta storage.MetaProperties) {
	_, err := os.Stat(filepath.Join(path, ".kafka_cleanshutdown"))
	dir := Directory{Path: path, Node: int32(meta.NodeID), ClusterID: meta.ClusterID, DirectoryID: meta.DirectoryID.String(), CleanShutdown: err == nil}
	for _, other := range info.Directories {
		if other.ClusterID != dir.ClusterID {
			info.problemf("%s and %s belong to different clusters", other.Path, path)
		} else if other.DirectoryID == dir.DirectoryID && meta.DirectoryID != protocol.ZeroUUID {
			info.problemf("%s and %s have the same directory.id: one is a copy of the other", other.Path, path)
		}
	}
	info.Directories = append(info.Directories, dir)
}

// readMetadata replays a metadata log, and adds its features.
func (info *Info) readMetadata(dir string) (*metadata.Image, error) {
	if _, err := os.Stat(dir); err != nil {
		return metadata.Empty(), nil // a broker that has never run
	}
	img, err := inspect.Load(dir, inspect.At{})
	if err != nil {
		return nil, err
	}
	for name, level := range img.Features() {
		info.Features = append(info.Features, Feature{name, level})
	}
	if h, _, ok, err := snapshot.ReadBootstrap(vfs.OS(), dir); err == nil && ok && h.KRaft.Version > 0 {
		info.Features = append(info.Features, Feature{feature.KRaftVersion, h.KRaft.Version})
	}
	return img, nil
}
