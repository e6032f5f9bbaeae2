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

// These versions have the same keys. Releases without tiered storage refuse the second, and quote
// it in their error.
const (
	plainVersion  = "1"
	tieredVersion = "1+klamm.remote.version"
)

// MetaProperties is the identity of a log directory: whose it is and which.
type MetaProperties struct {
	ClusterID   string
	NodeID      protocol.NodeID
	DirectoryID protocol.UUID // zero: none yet, as in directories of Kafka before 3.7
}

// format writes Java properties, in the order of Kafka's format tool.
func (m MetaProperties) format(version string, now time.Time) []byte {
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
	switch version := props["version"]; version {
	case plainVersion, tieredVersion:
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
	data, err := vfs.ReadFile(fsys, filepath.Join(path, metaPropertiesFile))
	if err != nil || bytes.Contains(data, []byte("version="+tieredVersion)) == required {
		return err
	}
	meta, err := parseMetaProperties(data)
	if err != nil {
		return err
	}
	version := plainVersion
	if required {
		version = tieredVersion
	}
	return writeMeta(fsys, path, meta, version, now)
}
