package node

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/cmd/node/internal/quorum"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// The checks in this file stop a start whose configuration leaves out data that the node has.
// They change nothing, so they refuse every start until the cause is gone.

const metadataLogName = protocol.MetadataTopic + "-0"

// checkEarlierData runs before the node opens its metadata log. known are the directories of
// its previous start.
func (n *node) checkEarlierData(known dirList) error {
	current := listOf(n.Dirs)
	var dropped []string // are no longer configured, but still exist
	var gone dirList
	for _, dir := range known {
		if current.has(dir.ID) {
			continue
		}
		if meta, err := storage.ReadMetaProperties(vfs.OS(), dir.Path); err == nil && meta.DirectoryID == dir.ID {
			dropped = append(dropped, dir.Path)
		} else {
			gone = append(gone, dir)
		}
	}
	if err := n.checkMetadataLocation(dropped); err != nil {
		return err
	}
	if err := n.checkDroppedDirs(dropped); err != nil {
		return err
	}
	if err := n.checkNewQuorum(); err != nil {
		return err
	}
	if err := n.checkRole(); err != nil {
		return err
	}
	// A newly formatted directory shows that the operator has replaced a disk.
	replaced := slices.ContainsFunc(n.Dirs, func(d *storage.Dir) bool { return isOnline(d) && !known.has(d.ID()) })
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

// checkMetadataLocation refuses a metadata log outside of the directory that should hold it.
func (n *node) checkMetadataLocation(dropped []string) error {
	want := n.Config.Dirs.Metadata
	others := n.Config.Dirs.All()[1:]
	if n.Config.Node.IsController {
		others = append(others, dropped...)
	}
	for _, dir := range others {
		switch found := filepath.Join(dir, metadataLogName); {
		case !hasMetadataLog(dir):
		case !hasMetadataLog(want):
			return fmt.Errorf("found the metadata log in %s, but the configuration expects it in %s (metadata.log.dir, or else the first of log.dirs). "+
				"Starting would begin a second one. Restore the order of log.dirs, or set metadata.log.dir=%s; to move the log, see docs/quorum.md", found, want, dir)
		case n.Config.Node.IsController && !slices.Contains(dropped, dir):
			return fmt.Errorf("found two metadata logs, %s and %s. Compare them with klamm metadata show, move the wrong one out of the log directories, "+
				"and set metadata.log.dir to the directory of the other", filepath.Join(want, metadataLogName), found)
		}
	}
	return nil
}

// checkDroppedDirs refuses to leave replicas behind. The broker would create them again, empty.
func (n *node) checkDroppedDirs(dropped []string) error {
	if !n.Config.Node.IsBroker {
		return nil
	}
	if meta := n.Config.Dirs.Metadata; !slices.Contains(n.Config.Dirs.Log, meta) {
		dropped = append(slices.Clip(dropped), meta)
	}
	for _, dir := range dropped {
		if replicas := replicasIn(dir); len(replicas) > 0 {
			return fmt.Errorf("%s is not in log.dirs, but holds %d of this node's replicas, such as %s. Add it to log.dirs again. "+
				"To retire the directory, first move its replicas away; to give them up, unmount or rename it (docs/quorum.md)", dir, len(replicas), replicas[0])
		}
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
		i := slices.IndexFunc(missing, func(d knownDir) bool { return d.ID == dir })
		if i < 0 || slices.ContainsFunc(n.LogDirs(), func(d *storage.Dir) bool { return exists(filepath.Join(d.Path(), tp.String())) }) {
			continue
		}
		return fmt.Errorf("log directory %s is gone and no longer in log.dirs, but it held %s, which no other broker leads. Mount it and add it to log.dirs again. "+
			"If it is lost, add an empty directory in its place and run klamm storage format --ignore-formatted (docs/quorum.md)",
			cmp.Or(missing[i].Path, "with the ID "+dir.String()), tp)
	}
	n.saveDirList()
	return nil
}

// missingByMetadata stands in for the list of directories, which Kafka and earlier releases do not
// write. It returns those that the metadata assigns replicas to and that the node lacks, without
// their paths. A directory without replicas may be a replacement or unusable, and then it returns none.
func (n *node) missingByMetadata(img *metadata.Image) (missing dirList) {
	if slices.ContainsFunc(n.LogDirs(), func(d *storage.Dir) bool { return !isOnline(d) || len(replicasIn(d.Path())) == 0 }) {
		return nil
	}
	current := listOf(n.Dirs)
	for _, p := range img.PartitionsOn(n.Config.Node.ID) {
		switch dir := assignedDir(p, n.Config.Node.ID); dir {
		case protocol.MigratingDir, protocol.UnassignedDir, protocol.LostDir:
		default:
			if !current.has(dir) && !missing.has(dir) {
				missing = append(missing, knownDir{ID: dir})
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

// checkNewQuorum refuses to begin an empty metadata log as a voter while replicas exist. A
// broker, and a controller that was formatted to join, fetch the metadata instead.
func (n *node) checkNewQuorum() error {
	meta := n.Config.Dirs.Metadata
	if !n.Config.Node.IsController || hasMetadataLog(meta) {
		return nil
	}
	header, _, _, err := snapshot.ReadBootstrap(vfs.OS(), filepath.Join(meta, metadataLogName))
	if err != nil || quorum.FormattedToJoin(header.KRaft) {
		return err
	}
	for _, dir := range n.Config.Dirs.All() {
		if replicas := replicasIn(dir); len(replicas) > 0 {
			return fmt.Errorf("%s holds %d replicas, such as %s, but %s has no metadata log. Starting would found an empty cluster. "+
				"Check log.dirs and metadata.log.dir, and that all disks are mounted. If the log is lost and a majority of the voters is running, "+
				"keep the replicas, and follow \"Replace only the metadata log\" in docs/quorum.md", dir, len(replicas), replicas[0], meta)
		}
	}
	return nil
}

// checkRole refuses a voter that is configured as a broker only, which would outdate its Raft
// store, and a former non-voter that is configured as the only voter, which would split the cluster.
func (n *node) checkRole() error {
	meta, id := n.Config.Dirs.Metadata, n.Config.Node.ID
	hasStore := slices.ContainsFunc(filesIn(filepath.Join(meta, metadataLogName)), func(e os.DirEntry) bool { return raftlog.IsStoreFile(e.Name()) })
	leavesQuorum := !n.Config.Node.IsController && hasStore
	becomesLone := n.Config.Node.IsController && !hasStore && len(n.Config.Quorum.Voters) == 1
	if !leavesQuorum && !becomesLone || !hasMetadataLog(meta) {
		return nil
	}
	q, err := inspect.LoadHeldQuorum(meta)
	if err != nil {
		return nil // opening the log repairs or reports it
	}
	voters := q.Voters
	if q.Dynamic {
		voters = nil
		for _, m := range q.Members {
			voters = append(voters, m.ID)
		}
	}
	isOwn := func(v record.Voter) bool { return v.ID == id && v.DirectoryID == n.Dirs[0].ID() }
	switch {
	case leavesQuorum && slices.Contains(voters, id) && (!q.Dynamic || slices.ContainsFunc(q.Members, isOwn)):
		return fmt.Errorf("node %d is one of the voters %v, but process.roles does not include controller. Restore the role. "+
			"If the node no longer votes, after klamm quorum remove or klamm metadata recover, move %s out of the log directory; the broker keeps its replicas",
			id, voters, filepath.Join(meta, metadataLogName))
	case becomesLone && (slices.ContainsFunc(voters, func(v protocol.NodeID) bool { return v != id }) || len(voters) == 0 && q.Leader >= 0 && q.Leader != id):
		return fmt.Errorf("controller.quorum.voters names node %d as the only voter, but its metadata log in %s comes from a quorum with other voters. "+
			"Starting would split the cluster. Restore process.roles and controller.quorum.voters; if the other voters are lost, run klamm metadata recover (docs/quorum.md)", id, meta)
	}
	return nil
}

// hasMetadataLog reports whether a log directory holds more metadata than a format writes.
func hasMetadataLog(dir string) bool {
	return slices.ContainsFunc(filesIn(filepath.Join(dir, metadataLogName)), func(e os.DirEntry) bool {
		if id, ok := snapshot.ParseFileName(e.Name()); ok {
			return id.Offset > 0
		}
		if filepath.Ext(e.Name()) != ".log" {
			return raftlog.IsStoreFile(e.Name())
		}
		info, err := e.Info()
		return err != nil || info.Size() > 0
	})
}

// replicasIn returns the names of the replicas in a log directory.
func replicasIn(dir string) []string {
	var names []string
	for _, e := range filesIn(dir) {
		if e.IsDir() && storage.IsReplicaDir(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names
}

// filesIn lists a directory as far as it is readable. The code that opens it later reports the
// error.
func filesIn(dir string) []os.DirEntry {
	entries, _ := os.ReadDir(dir)
	return entries
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
