package replay

import (
	"fmt"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// UnreplayedVoters returns the last VotersRecord that waits for the leader's high watermark, or nil if
// there is none. It may not be committed, but a restarted observer can need it to find that leader.
func (r *Replayer) UnreplayedVoters() (voters *record.Voters, err error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	note := func(e record.Entry) error {
		if v, ok := e.Control.(*record.Voters); ok {
			voters = v
		}
		return nil
	}
	for offset, end := r.end, r.cfg.Log.LEO(); offset < end; {
		next, err := r.readControlRecords(offset, end, note)
		if err != nil {
			return voters, fmt.Errorf("metadata log offset %d: %w", offset, err)
		}
		offset = next
	}
	return voters, nil
}

// readControlRecords calls a function for the control records of one read, and returns the next offset.
func (r *Replayer) readControlRecords(offset, end int64, each func(record.Entry) error) (int64, error) {
	slice, err := r.cfg.Log.Read(offset, loadBytes, end, true)
	if err != nil {
		return 0, err
	}
	defer slice.Release()
	if slice.Size() == 0 {
		return end, nil
	}
	batches, err := slice.VerifiedBytes()
	for err == nil && len(batches) > 0 {
		var b batch.Batch
		b, batches, err = batch.Next(batches)
		if err == nil && b.IsControl() {
			err = record.Each(b, each)
		}
	}
	return slice.NextOffset(), err
}
