package storage

import (
	"encoding/json"
	"maps"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/cleaner"
)

// savedHorizons is the content of sidefile.DeleteHorizons, by partition name. It only schedules passes.
// A removal depends on the horizon in the batch, so a wrong entry cannot cost a record.
type savedHorizons map[string]savedHorizon

// savedHorizon is the earliest delete horizon in the clean section of a log.
type savedHorizon struct {
	// FirstDirty differs from the cleaner's checkpoint once Kafka or an earlier release has cleaned further.
	FirstDirty int64 `json:"first_dirty_offset"`
	HorizonMs  int64 `json:"delete_horizon_ms"`
}

// checkpointCleaner writes the first dirty offsets and the earliest delete horizons of a directory's logs.
func (s *Store) checkpointCleaner(d *Dir) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	offsets := s.offsetsOfUnopened(d, d.firstDirtyOffsets)
	horizons := savedHorizons{}
	for tp := range offsets {
		offsets[tp] = d.firstDirtyLocked(tp)
		horizons[tp.String()] = d.horizonsLocked()[tp.String()]
	}
	for tp, l := range s.everyLog() {
		l.mu.Lock()
		if l.owner == d && l.compaction.firstDirty > 0 {
			offsets[tp] = l.compaction.firstDirty
			horizons[tp.String()] = savedHorizon{FirstDirty: offsets[tp], HorizonMs: l.earliestHorizonLocked()}
		}
		l.mu.Unlock()
	}
	if err := d.saveLocked(sidefile.CleanerOffsets.Name, &d.checkedFirstDirty, offsets); err != nil {
		return err
	}
	if err := d.saveLocked(checkpoint.CleanerFile, &d.firstDirtyOffsets, offsets); err != nil {
		return err
	}
	return d.saveHorizonsLocked(horizons)
}

// firstDirtyLocked returns the lower of a partition's two saved offsets. One that is too low costs
// a pass. One that is too high would let a tombstone go before the value that it deletes.
func (d *Dir) firstDirtyLocked(tp protocol.TopicPartition) int64 {
	if checked := recordedOffset[int64](d.checkedFirstDirty, tp); checked != nil {
		return min(*checked, d.firstDirtyOffsets[tp])
	}
	return d.firstDirtyOffsets[tp]
}

// loadFirstDirty gives a log that was just opened its checkpointed first dirty offset and delete horizon.
// An offset beyond the closed segments is of records that are gone, and is dropped.
func (d *Dir) loadFirstDirty(tp protocol.TopicPartition, l *Log) {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	offset := d.firstDirtyLocked(tp)
	if offset == 0 || offset > l.activeLocked().Base {
		return
	}
	l.compaction.firstDirty = offset
	saved := d.horizonsLocked()[tp.String()]
	// A more distant horizon may have been assumed with a wrong clock, or with a longer delete.retention.ms.
	plausible := saved.HorizonMs == cleaner.NoHorizon || saved.HorizonMs <= l.cfg.Compaction.deleteHorizon(l.now())
	if saved.FirstDirty == offset && plausible {
		l.compaction.earliestHorizon = saved.HorizonMs
	}
}

// horizonsLocked returns the saved horizons, which it reads at the first call. An unusable file counts as empty.
func (d *Dir) horizonsLocked() savedHorizons {
	if d.horizons == nil {
		data, err := sidefile.DeleteHorizons.Read(d.fs, d.path)
		if err != nil || json.Unmarshal(data, &d.horizons) != nil {
			d.horizons = savedHorizons{}
		}
	}
	return d.horizons
}

// saveHorizonsLocked writes the horizons, unless the file has them already.
func (d *Dir) saveHorizonsLocked(horizons savedHorizons) error {
	if maps.Equal(horizons, d.horizonsLocked()) {
		return nil
	}
	data, err := json.Marshal(horizons)
	if err != nil {
		return err
	}
	if err := d.replaceFile(sidefile.DeleteHorizons.Name, data); err != nil {
		return err
	}
	d.horizons = horizons
	return nil
}
