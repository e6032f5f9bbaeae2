package node

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/cmd/internal/nodedirs"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// The checks in this file stop a start whose configuration leaves out data that the node has.
// They change nothing, so they refuse every start until the cause is gone. Package nodedirs has
// those that need no metadata.

const metadataLogName = protocol.MetadataTopic + "-0"

// checkEarlierData runs before the node opens its metadata log. known are the directories of
// its previous start.
func (n *node) checkEarlierData(known nodedirs.List) error {
	gone, err := nodedirs.Check(n.Config, known, listOf(n.Dirs))
	if err != nil {
		return err
	}
	// A newly formatted directory shows that the operator has replaced a disk.
	replaced := slices.ContainsFunc(n.Dirs, func(d *storage.Dir) bool { return isOnline(d) && !known.Has(d.ID()) })
	switch {
	case !n.Config.Node.IsBroker && len(known) > 0:
		// The list stays as it is, in case the broker role returns.
	case n.Config.Node.IsBroker && len(known) == 0:
		n.unlisted = true
	case len(gone) > 0 && !replaced:
		n.missing = gone
	default:
		n.saveDirList()
	}
	return nil
}

// checkMissingDirs refuses to create empty replicas in place of those in a directory that has
// disappeared, unless other brokers lead their partitions. The image is up to date.
func (n *node) checkMissingDirs(img *metadata.Image) error {
	if len(n.missing) == 0 && !n.unlisted {
		return nil
	}
	missing, id := n.missing, n.Config.Node.ID
	if n.unlisted {
		missing = n.missingByMetadata(img)
	}
	for topic, p := range img.PartitionsOn(id) {
		if p.Leader != protocol.NoNode && p.Leader != id {
			continue
		}
		tp, dir := protocol.TopicPartition{Topic: topic.Name, Partition: p.ID}, assignedDir(p, id)
		i := slices.IndexFunc(missing, func(d nodedirs.Dir) bool { return d.ID == dir })
		if i < 0 || slices.ContainsFunc(n.LogDirs(), func(d *storage.Dir) bool { return exists(filepath.Join(d.Path(), tp.String())) }) {
			continue
		}
		return fmt.Errorf("log directory %s is gone and no longer in log.dirs, but it held %s, which no other broker leads. Mount it and add it to log.dirs again. "+
			"If it is lost, add an empty directory in its place and run klamm storage format --ignore-formatted (docs/reference/quorum.md#change-the-directories)",
			cmp.Or(missing[i].Path, "with the ID "+dir.String()), tp)
	}
	n.saveDirList()
	return nil
}

// missingByMetadata stands in for the list of directories, which Kafka and earlier releases do not
// write. It returns those that the metadata assigns replicas to and that the node lacks, without
// their paths. A directory without replicas may be a replacement or unusable, and then it returns none.
func (n *node) missingByMetadata(img *metadata.Image) (missing nodedirs.List) {
	if slices.ContainsFunc(n.LogDirs(), func(d *storage.Dir) bool { return !isOnline(d) || len(nodedirs.ReplicasIn(d.Path())) == 0 }) {
		return nil
	}
	current := listOf(n.Dirs)
	for _, p := range img.PartitionsOn(n.Config.Node.ID) {
		switch dir := assignedDir(p, n.Config.Node.ID); dir {
		case protocol.MigratingDir, protocol.UnassignedDir, protocol.LostDir:
		default:
			if !current.Has(dir) && !missing.Has(dir) {
				missing = append(missing, nodedirs.Dir{ID: dir})
			}
		}
	}
	return missing
}

// assignedDir returns the directory in which the metadata expects a broker's replica.
func assignedDir(p *metadata.Partition, broker protocol.NodeID) protocol.UUID {
	if at := slices.Index(p.Replicas, broker); at < len(p.Directories) {
		return p.Directories[at]
	}
	return protocol.MigratingDir
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
