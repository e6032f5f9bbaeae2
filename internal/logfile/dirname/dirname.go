// Package dirname reads the names of the directories in a log directory. A broker's start and
// klamm config check share it, so that they refuse the same names.
package dirname

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// Suffixes of directories in a log directory: <topic>-<partition>.<id>-suffix.
const (
	DeleteSuffix = "-delete"
	FutureSuffix = "-future"
	StraySuffix  = "-stray"
)

// RemoteIndexCache is where Kafka caches the indexes of tiered segments.
const RemoteIndexCache = "remote-log-index-cache"

// Kind is what the name of a directory in a log directory says it is.
type Kind int

// The kinds of directories.
const (
	Unknown Kind = iota // Kafka refuses to start on it, and so do we
	Log
	Deleted
	Future
	Stray
	Ignored // the metadata log, the cache of remote indexes, and the file system's own directories
)

// OfFileSystem reports whether a name is that of a directory which a file system or an operating system keeps at the
// root of a volume. None of these names can be a replica's.
func OfFileSystem(name string) bool {
	switch name {
	case "lost+found", ".snapshot", ".snapshots", ".zfs", // ext4, NFS servers, Btrfs and ZFS
		".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes", // macOS
		"$RECYCLE.BIN", "System Volume Information": // Windows
		return true
	}
	return false
}

// Parse tells what a directory is and whose.
func Parse(name string) (protocol.TopicPartition, Kind) {
	if name == RemoteIndexCache || OfFileSystem(name) {
		return protocol.TopicPartition{}, Ignored
	}
	kind := Log
	for suffix, k := range map[string]Kind{
		DeleteSuffix: Deleted, FutureSuffix: Future, StraySuffix: Stray,
	} {
		rest, ok := strings.CutSuffix(name, suffix)
		if !ok {
			continue
		}
		// A topic may be called "x-0.y-delete-"; only the part after the last
		// dot is the unique id, as Kafka's pattern has it.
		if dot := strings.LastIndexByte(rest, '.'); dot > 0 && dot < len(rest)-1 {
			name, kind = rest[:dot], k
		}
	}
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 {
		return protocol.TopicPartition{}, Unknown
	}
	partition, err := strconv.ParseInt(name[dash+1:], 10, 32)
	if err != nil || partition < 0 {
		return protocol.TopicPartition{}, Unknown
	}
	tp := protocol.TopicPartition{Topic: name[:dash], Partition: int32(partition)}
	if tp.Topic == protocol.MetadataTopic && kind == Log {
		kind = Ignored
	}
	return tp, kind
}

// Check refuses the path of a directory in a log directory if its kind is Unknown.
func Check(path string) error {
	name := filepath.Base(path)
	if _, kind := Parse(name); kind != Unknown {
		return nil
	}
	return fmt.Errorf("found directory %s: %q is not in the form of topic-partition or "+
		"topic-partition.uniqueId-delete; a log directory may only hold replicas, so move this directory elsewhere", path, name)
}
