package storage

import (
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// Boot names the last broker process that found all logs of a directory whole. The next
// process can tell from it whether a reboot has taken unsynced records, or the directory is
// an old copy.
type Boot struct {
	// ID is vfs.BootID.
	ID          string               `json:"bootId"`
	BrokerEpoch protocol.BrokerEpoch `json:"brokerEpoch"`
}

// LastBoot returns what SaveBoot has stored, if that can be read.
func (d *Dir) LastBoot() (Boot, bool) {
	r, ok := d.BootRecord()
	if len(r.Except) > 0 {
		r.BrokerEpoch = -1
	}
	return Boot{r.BootID, r.BrokerEpoch}, ok
}

// SaveBoot durably stores b. A failure leaves the directory online.
func (d *Dir) SaveBoot(b Boot) error {
	return d.SaveBootRecord(bootfile.Record{BootID: b.ID, BrokerEpoch: b.BrokerEpoch})
}

// BootRecord is like LastBoot, with the mount and the logs that were not whole.
func (d *Dir) BootRecord() (bootfile.Record, bool) { return bootfile.Read(d.fs, d.path) }

// SaveBootRecord is like SaveBoot.
func (d *Dir) SaveBootRecord(r bootfile.Record) error {
	r.CheckedCopies = true
	err := d.createRecoveryPoints()
	if err == nil {
		err = r.Write(d.fs, d.path)
	}
	if err != nil {
		return fmt.Errorf("write %s in %s: %w", sidefile.Boot.Name, d.path, err)
	}
	return nil
}

// createRecoveryPoints writes their checkpoint if it is missing, long before the first one is due.
// A later start can then tell a removed checkpoint from a power loss. The caller syncs the directory.
func (d *Dir) createRecoveryPoints() error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	if !d.lacks(checkpoint.RecoveryPointFile) {
		return nil
	}
	return durable.WriteFile(d.fs, filepath.Join(d.path, checkpoint.RecoveryPointFile), checkpoint.AppendOffsets(nil, d.recoveryPoints))
}

// ShortLogs returns the partitions whose logs are missing, lack their topic ID, or end below an offset in
// a directory's checkpoints, each with the highest such offset. The first Create erases that evidence.
func (s *Store) ShortLogs() map[protocol.TopicPartition]int64 {
	reached := map[protocol.TopicPartition]int64{}
	for _, d := range s.dirs {
		d.raiseToCheckpoints(reached)
	}
	short := map[protocol.TopicPartition]int64{} // a map keeps the memory of deleted entries
	for tp, offset := range reached {
		if l, ok := s.Get(tp); offset > 0 && (!ok || l.TopicID() == protocol.ZeroUUID || l.LEO() < offset) {
			short[tp] = offset
		}
	}
	return short
}

// raiseToCheckpoints sets the offset of each partition to the highest offset that a checkpoint has for it.
func (d *Dir) raiseToCheckpoints(reached map[protocol.TopicPartition]int64) {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	for _, offsets := range d.checkpointsLocked() {
		for tp, offset := range *offsets {
			reached[tp] = max(reached[tp], offset)
		}
	}
}

// recordMissingLogs adds the logs that only a directory's checkpoints still know to the record of the previous process.
// After a start that ends early, they would otherwise seem never to have existed. The checkpoints cannot keep the
// entries, because a new log of the same name would inherit their offsets.
func (s *Store) recordMissingLogs(d *Dir) error {
	record, ok := d.BootRecord()
	if !ok {
		return nil
	}
	missing := map[string]int64{}
	for name, offset := range record.Missing {
		// The entry ends when the operator has put the whole log back.
		tp, _ := parseDirName(name)
		if l, ok := s.Get(tp); !ok || l.LEO() < offset {
			missing[name] = offset
		}
	}
	reached := map[protocol.TopicPartition]int64{}
	d.raiseToCheckpoints(reached)
	retired := sync.OnceValue(d.retiredPartitions)
	for tp, offset := range reached {
		if _, ok := s.Get(tp); ok || s.Unopened(tp) {
			continue
		}
		// After a crash, a log's first records may be newer than the checkpoints, but so may its deletion.
		if offset > 0 || (!record.IsSynced && !retired()[tp]) {
			missing[tp.String()] = max(missing[tp.String()], offset)
		}
	}
	if maps.Equal(missing, record.Missing) {
		return nil
	}
	record.Missing = missing
	err := record.Write(d.fs, d.path)
	if err != nil {
		s.log.Warn().Err(err).Str("path", d.path).Msg("cannot record the missing logs; a crash during this start can hide their loss")
	}
	return err
}

// retiredPartitions returns the partitions of the logs that the store has deleted or set aside, and that are still there.
func (d *Dir) retiredPartitions() map[protocol.TopicPartition]bool {
	retired := map[protocol.TopicPartition]bool{}
	entries, _ := d.fs.ReadDir(d.path) // Without the list, a missing log counts as a possible loss.
	for _, e := range entries {
		if tp, kind := parseDirName(e.Name); kind == dirDeleted || kind == dirStray {
			retired[tp] = true
		}
	}
	return retired
}

// MissingLogs returns the ShortLogs that have no log at all.
func (s *Store) MissingLogs() map[protocol.TopicPartition]bool {
	missing := map[protocol.TopicPartition]bool{}
	for tp := range s.ShortLogs() {
		missing[tp] = true
	}
	for tp := range s.Logs() {
		delete(missing, tp)
	}
	return missing
}
