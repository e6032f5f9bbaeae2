// Package bootfile reads and writes klamm.boot. With that file, a broker that starts after a crash can tell whether
// the page cache still has the unsynced writes of its predecessor, and whether the directory is an old copy.
package bootfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Record names a broker process, and the logs of a directory that were whole while it ran.
type Record struct {
	// BootID is vfs.BootID. Mount is from MountOf, and is empty in the files of earlier releases.
	BootID, Mount string
	BrokerEpoch   protocol.BrokerEpoch
	// Except holds the sorted results of ReplicaName for the logs that were not known to be whole.
	Except []string
	// Missing is set by a later process. It has the directory names of the logs that the process has found missing,
	// each with an offset that the log had reached.
	Missing map[string]int64
	// IsKafka is set if the process was Kafka's, and klamm storage migrate node has written the record.
	IsKafka bool
	// CheckedCopies is set by the releases that keep klamm's copies of the checkpoints up to date.
	CheckedCopies bool
	// IsSynced is set if the process has shut down cleanly. A later process removes the clean shutdown file before
	// it loads the logs, so this keeps the evidence until that process has recorded itself.
	IsSynced bool
}

// UnknownMount tells an operator what it means for a log directory that MountOf returns "".
const UnknownMount = "is not on ext4, XFS or Btrfs, or /sys is hidden, so klamm cannot notice a new mount; " +
	"if its volume fails or is detached while the node runs, reboot before the next start, or lost writes are not listed"

// stored is the file's content.
type stored struct {
	BootID        string               `json:"bootId"`
	BrokerEpoch   protocol.BrokerEpoch `json:"brokerEpoch"`
	CheckedCopies bool                 `json:"checkedCopies"`
	Mount         string               `json:"mount,omitempty"`
	IsSynced      bool                 `json:"synced,omitempty"`
	Missing       map[string]int64     `json:"missing,omitempty"`
	// With Limited, BrokerEpoch is −1, so that an earlier release trusts no log.
	Limited *limited `json:"limited,omitempty"`
}

type limited struct {
	BrokerEpoch protocol.BrokerEpoch `json:"brokerEpoch"`
	Except      []string             `json:"except,omitempty"`
	IsKafka     bool                 `json:"kafka,omitempty"`
}

// Read returns the record of a log directory, if that can be read.
func Read(fsys vfs.FS, dir string) (_ Record, ok bool) {
	var s stored
	if data, err := sidefile.Boot.Read(fsys, dir); err != nil || json.Unmarshal(data, &s) != nil {
		return Record{}, false
	}
	r := Record{
		BootID: s.BootID, Mount: s.Mount, BrokerEpoch: s.BrokerEpoch,
		CheckedCopies: s.CheckedCopies, IsSynced: s.IsSynced, Missing: s.Missing,
	}
	if l := s.Limited; l != nil {
		r.BrokerEpoch, r.Except, r.IsKafka = l.BrokerEpoch, l.Except, l.IsKafka
	}
	return r, true
}

// Write durably replaces the record of a log directory.
func (r Record) Write(fsys vfs.FS, dir string) error {
	s := stored{
		BootID: r.BootID, Mount: r.Mount, BrokerEpoch: r.BrokerEpoch,
		CheckedCopies: r.CheckedCopies, IsSynced: r.IsSynced, Missing: r.Missing,
	}
	if len(r.Except) > 0 || r.IsKafka {
		s.BrokerEpoch, s.Limited = -1, &limited{r.BrokerEpoch, r.Except, r.IsKafka}
	}
	data, _ := json.Marshal(s) // Numbers and strings always encode.
	err := sidefile.Boot.Replace(fsys, dir, data)
	if errors.Is(err, syscall.ENOSPC) && overwrite(fsys, sidefile.Boot.Path(dir), data) == nil {
		return nil
	}
	return err
}

// MarkSynced sets IsSynced in the record of a log directory, if that is of the process that has shut down cleanly
// with the given epoch.
func MarkSynced(fsys vfs.FS, dir string, cleanEpoch protocol.BrokerEpoch) error {
	r, ok := Read(fsys, dir)
	if !ok || r.IsSynced || r.BrokerEpoch != cleanEpoch || cleanEpoch < 0 {
		return nil
	}
	r.IsSynced = true
	return r.Write(fsys, dir)
}

// sectorBytes is what a disk writes atomically.
const sectorBytes = 512

// overwrite needs no space. Without it, a second crash on a full volume would count as a loss.
func overwrite(fsys vfs.FS, path string, data []byte) error {
	f, err := fsys.OpenWrite(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || max(size, int64(len(data))) > sectorBytes {
		return cmp.Or(err, errors.ErrUnsupported)
	}
	if _, err := f.WriteAt(fmt.Appendf(nil, "%-*s", int(size), data), 0); err != nil {
		return err
	}
	return f.Sync()
}

// ReplicaName returns a replica's entry in Record.Except.
func ReplicaName(topic protocol.UUID, partition int32) string {
	return fmt.Sprint(topic, ":", partition)
}

// Excepts reports whether the record says nothing of a replica.
func (r Record) Excepts(topic protocol.UUID, partition int32) bool {
	if len(r.Except) == 0 {
		return false
	}
	_, found := slices.BinarySearch(r.Except, ReplicaName(topic, partition))
	return found
}

// WasMissing reports whether Missing names a partition.
func (r Record) WasMissing(tp protocol.TopicPartition) bool {
	if len(r.Missing) == 0 {
		return false
	}
	_, found := r.Missing[tp.String()]
	return found
}

// SharesPageCache reports whether a process with this boot ID and mount sees the recorded process's unsynced writes.
func (r Record) SharesPageCache(bootID, mount string) bool {
	return r.BootID != "" && r.BootID == bootID && (r.Mount == "" || r.Mount == mount)
}
