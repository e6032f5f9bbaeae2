package nodedirs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/quorum"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const metadataLogName = protocol.MetadataTopic + "-0"

// Check refuses a start that would leave out data. known are the directories of the node's previous
// start, and current those of the configuration. It returns the known ones that no longer exist.
func Check(cfg *config.Config, known, current List) (gone List, _ error) {
	var dropped []string // are no longer configured, but still exist
	for _, dir := range known {
		if current.Has(dir.ID) {
			continue
		}
		if meta, err := storage.ReadMetaProperties(vfs.OS(), dir.Path); err == nil && meta.DirectoryID == dir.ID {
			dropped = append(dropped, dir.Path)
		} else {
			gone = append(gone, dir)
		}
	}
	if err := checkMetadataLocation(cfg, dropped); err != nil {
		return nil, err
	}
	if err := checkDroppedDirs(cfg, dropped); err != nil {
		return nil, err
	}
	if err := checkNewQuorum(cfg); err != nil {
		return nil, err
	}
	return gone, checkRole(cfg, current[0].ID)
}

// checkMetadataLocation refuses a metadata log outside of the directory that should hold it.
func checkMetadataLocation(cfg *config.Config, dropped []string) error {
	want := cfg.Dirs.Metadata
	others := cfg.Dirs.All()[1:]
	if cfg.Node.IsController {
		others = append(others, dropped...)
	}
	for _, dir := range others {
		found := filepath.Join(dir, metadataLogName)
		switch {
		case !hasMetadataLog(dir):
		case !hasMetadataLog(want):
			return fmt.Errorf("found the metadata log in %s, but the configuration expects it in %s (metadata.log.dir, or else the first of log.dirs). "+
				"Starting would begin a second one. Restore the order of log.dirs, or set metadata.log.dir=%s; to move the log, see docs/reference/quorum.md#move-the-metadata-log", found, want, dir)
		case cfg.Node.IsController && !slices.Contains(dropped, dir):
			return fmt.Errorf("found two metadata logs, %s and %s. Compare them with klamm metadata show, move the wrong one out of the log directories, "+
				"and set metadata.log.dir to the directory of the other", filepath.Join(want, metadataLogName), found)
		}
	}
	return nil
}

// checkDroppedDirs refuses to leave replicas behind. The broker would create them again, empty.
func checkDroppedDirs(cfg *config.Config, dropped []string) error {
	if !cfg.Node.IsBroker {
		return nil
	}
	if meta := cfg.Dirs.Metadata; !slices.Contains(cfg.Dirs.Log, meta) {
		dropped = append(slices.Clip(dropped), meta)
	}
	for _, dir := range dropped {
		if replicas := ReplicasIn(dir); len(replicas) > 0 {
			return fmt.Errorf("%s is not in log.dirs, but holds %d of this node's replicas, such as %s. Add it to log.dirs again. "+
				"To retire the directory, first move its replicas away; to give them up, unmount or rename it (docs/reference/quorum.md#change-the-directories)", dir, len(replicas), replicas[0])
		}
	}
	return nil
}

// checkNewQuorum refuses to begin an empty metadata log as a voter while replicas exist. A
// broker, and a controller that was formatted to join, fetch the metadata instead.
func checkNewQuorum(cfg *config.Config) error {
	meta := cfg.Dirs.Metadata
	if !cfg.Node.IsController || hasMetadataLog(meta) {
		return nil
	}
	header, _, _, err := snapshot.ReadBootstrap(vfs.OS(), filepath.Join(meta, metadataLogName))
	if err != nil || quorum.FormattedToJoin(header.KRaft) {
		return err
	}
	for _, dir := range cfg.Dirs.All() {
		if replicas := ReplicasIn(dir); len(replicas) > 0 {
			return fmt.Errorf("%s holds %d replicas, such as %s, but %s has no metadata log. Starting would found an empty cluster. "+
				"Check log.dirs and metadata.log.dir, and that all disks are mounted. If the log is lost and a majority of the voters is running, "+
				"keep the replicas, and follow docs/operate/runbook.md#a-lost-metadata-log", dir, len(replicas), replicas[0], meta)
		}
	}
	return nil
}

// checkRole refuses a voter that is configured as a broker only, which would outdate its Raft
// store, and a former non-voter that is configured as the only voter, which would split the cluster.
func checkRole(cfg *config.Config, directory protocol.UUID) error {
	meta, id := cfg.Dirs.Metadata, cfg.Node.ID
	hasStore := slices.ContainsFunc(filesIn(filepath.Join(meta, metadataLogName)), func(e os.DirEntry) bool { return raftlog.IsStoreFile(e.Name()) })
	leavesQuorum := !cfg.Node.IsController && hasStore
	becomesLone := cfg.Node.IsController && !hasStore && len(cfg.Quorum.Voters) == 1
	if (!leavesQuorum && !becomesLone) || !hasMetadataLog(meta) {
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
	isOwn := func(v record.Voter) bool { return v.ID == id && v.DirectoryID == directory }
	switch {
	case leavesQuorum && slices.Contains(voters, id) && (!q.Dynamic || slices.ContainsFunc(q.Members, isOwn)):
		return fmt.Errorf("node %d is one of the voters %v, but process.roles does not include controller. Restore the role. "+
			"If the node no longer votes, after klamm cluster quorum remove or klamm metadata recover, run klamm storage reset-metadata; the broker keeps its replicas",
			id, voters)
	case becomesLone && (slices.ContainsFunc(voters, func(v protocol.NodeID) bool { return v != id }) || (len(voters) == 0 && q.Leader >= 0 && q.Leader != id)):
		return fmt.Errorf("controller.quorum.voters names node %d as the only voter, but its metadata log in %s comes from a quorum with other voters. "+
			"Starting would split the cluster. Restore process.roles and controller.quorum.voters; if the other voters are lost, run klamm metadata recover (docs/operate/runbook.md#a-lost-quorum)", id, meta)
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

// ReplicasIn returns the names of the replicas in a log directory.
func ReplicasIn(dir string) []string {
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
