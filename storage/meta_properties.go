package storage

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

const metaPropertiesFile = "meta.properties"

// MetaVersion is a value of the key version in meta.properties. All versions have the same keys. Kafka
// and the releases that lack a feature refuse its version, and quote it in their error.
type MetaVersion string

// A release that knows a version also knows those before it.
const (
	MetaPlain    MetaVersion = "1"
	MetaTiered   MetaVersion = "1+klamm.remote.version"
	MetaMirrored MetaVersion = "1+klamm.mirror.version"
	MetaManaged  MetaVersion = "1+klamm.cluster.version"
)

// MetaProperties is the identity of a log directory: whose it is and which.
type MetaProperties struct {
	ClusterID   string
	NodeID      protocol.NodeID
	DirectoryID protocol.UUID // zero: none yet, as in directories of Kafka before 3.7
}

// format writes Java properties, in the order of Kafka's format tool.
func (m MetaProperties) format(version MetaVersion, now time.Time) []byte {
	b := fmt.Appendf(nil, "#\n#%s\n", now.UTC().Format("Mon Jan 02 15:04:05 UTC 2006"))
	b = fmt.Appendf(b, "node.id=%d\n", m.NodeID)
	if m.DirectoryID != protocol.ZeroUUID {
		b = fmt.Appendf(b, "directory.id=%s\n", m.DirectoryID)
	}
	return fmt.Appendf(b, "version=%s\ncluster.id=%s\n", version, m.ClusterID)
}

// parseMetaProperties reads version 1, and version 0 of the ZooKeeper times.
func parseMetaProperties(data []byte) (MetaProperties, error) {
	var m MetaProperties
	list, err := properties.Parse(bytes.NewReader(data))
	if err != nil {
		return m, err
	}
	props := make(map[string]string, len(list))
	for _, p := range list {
		props[p.Key] = p.Value
	}
	nodeKey := "node.id"
	switch version := MetaVersion(props["version"]); version {
	case MetaPlain, MetaTiered, MetaMirrored, MetaManaged:
	case "0":
		nodeKey = "broker.id"
	default:
		return m, fmt.Errorf("version %q is unknown, want 1 or 0", version)
	}
	node, err := strconv.ParseInt(props[nodeKey], 10, 32)
	if err != nil || node < 0 {
		return m, fmt.Errorf("%s is %q, want a number of 0 or more", nodeKey, props[nodeKey])
	}
	m.NodeID = protocol.NodeID(node)
	m.ClusterID = props["cluster.id"]
	if m.ClusterID == "" && nodeKey == "node.id" {
		return m, fmt.Errorf("cluster.id is missing")
	}
	if text, ok := props["directory.id"]; ok {
		if m.DirectoryID, err = protocol.ParseUUID(text); err != nil {
			return m, fmt.Errorf("directory.id: %w", err)
		}
		switch m.DirectoryID {
		case protocol.UnassignedDir, protocol.LostDir, protocol.MigratingDir:
			return m, fmt.Errorf("directory.id %s is reserved", m.DirectoryID)
		}
	}
	return m, nil
}

// RequireTiering sets whether only releases with tiered storage can open a directory. The caller
// holds its lock.
func RequireTiering(fsys vfs.FS, path string, required bool, now time.Time) error {
	if required {
		return SetMetaVersion(fsys, path, MetaTiered, now)
	}
	return SetMetaVersion(fsys, path, MetaPlain, now)
}

// SetMetaVersion changes the version of a directory, whose lock the caller holds.
func SetMetaVersion(fsys vfs.FS, path string, version MetaVersion, now time.Time) error {
	data, err := vfs.ReadFile(fsys, filepath.Join(path, metaPropertiesFile))
	if err != nil {
		return err
	}
	if metaVersionOf(data) == version {
		return nil
	}
	meta, err := parseMetaProperties(data)
	if err != nil {
		return err
	}
	return writeMeta(fsys, path, meta, version, now)
}

func metaVersionOf(data []byte) MetaVersion {
	for _, guarded := range []MetaVersion{MetaTiered, MetaMirrored, MetaManaged} {
		if bytes.Contains(data, []byte("version="+guarded)) {
			return guarded
		}
	}
	return MetaPlain // in any spelling, because only klamm writes the others
}

// SetDirectoryID changes the ID of a directory, whose lock the caller holds. Its replicas stay valid.
func SetDirectoryID(fsys vfs.FS, path string, id protocol.UUID, now time.Time) error {
	data, err := vfs.ReadFile(fsys, filepath.Join(path, metaPropertiesFile))
	if err != nil {
		return err
	}
	meta, err := parseMetaProperties(data)
	if err != nil {
		return err
	}
	meta.DirectoryID = id
	return writeMeta(fsys, path, meta, metaVersionOf(data), now)
}
