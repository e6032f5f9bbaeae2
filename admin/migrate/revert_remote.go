package migrate

import (
	"errors"
	"io/fs"
	"os"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
)

var (
	errRemoteActive = errors.New("the cluster has finalized " + feature.Remote + ", and Kafka cannot read what klamm has tiered. " +
		"Start klamm, delete the tiered topics or disable their tiering, turn the backup off with klamm.backup.interval.ms=0, finish any restore, " +
		"and run klamm feature downgrade " + feature.Remote + "=0 (docs/reference/tiered-storage.md#remove-the-bucket)")
	errRemoteInLog = errors.New("the metadata log has changed " + feature.Remote + " since its last snapshot, and Kafka does not know that feature. " +
		"Run klamm with the feature at level 0 until it has written a snapshot; metadata.log.max.snapshot.interval.ms sets how soon")
)

// checkNotTiered refuses to give Kafka a node of a cluster that uses klamm's tiered storage.
func (w *workspace) checkNotTiered() error {
	if _, err := os.Stat(w.dir); errors.Is(err, fs.ErrNotExist) {
		return nil // a broker that has never run
	}
	img, err := inspect.Load(w.dir, inspect.At{})
	if err != nil {
		return err
	}
	if level, _ := img.Feature(feature.Remote); level > 0 {
		return errRemoteActive
	}
	if !w.cfg.Node.IsController {
		return nil
	}
	// Kafka replays these entries, of which the last may not be in the image.
	_, _, entries, err := w.readRaftStore()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := record.Each(entry.Data, func(e record.Entry) error {
			if f, ok := e.Record.(*record.FeatureLevel); ok && f.Name == feature.Remote {
				return errRemoteInLog
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
