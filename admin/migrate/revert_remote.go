package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
)

var (
	errRemoteActive = errors.New("the cluster has finalized " + feature.Remote + ", and Kafka cannot read what klamm has tiered. " +
		"Start klamm, delete the tiered topics or disable their tiering, turn the backup off with klamm.backup.interval.ms=0, finish any restore, " +
		"and run klamm cluster feature downgrade " + feature.Remote + "=0 (docs/reference/tiered-storage.md#remove-the-bucket)")
	errMirrorActive = errors.New("the cluster has finalized " + ownfeature.Mirror.Name + ", and Kafka would accept writes to mirrored topics. " +
		"Start klamm, promote or delete the mirrored topics, delete the mirrors, and run klamm cluster feature downgrade " + ownfeature.Mirror.Name + "=0")
	errClusterActive = errors.New("the cluster has finalized " + ownfeature.Cluster.Name + ", and Kafka would ignore its topic policies and the balancer. " +
		"Start klamm, unset the klamm.policy and klamm.balancer configs, and run klamm cluster feature downgrade " + ownfeature.Cluster.Name + "=0")
)

// checkNoOwnFeature refuses to give Kafka a node of a cluster that uses one of klamm's own features.
func (w *workspace) checkNoOwnFeature() error {
	if _, err := os.Stat(w.dir); errors.Is(err, fs.ErrNotExist) {
		return nil // a broker that has never run
	}
	img, err := inspect.Load(w.dir, inspect.At{})
	if err != nil {
		return err
	}
	switch {
	case ownfeature.Remote.IsFinalized(img):
		return errRemoteActive
	case ownfeature.Mirror.IsFinalized(img):
		return errMirrorActive
	case ownfeature.Cluster.IsFinalized(img):
		return errClusterActive
	case !w.cfg.Node.IsController:
		return nil
	}
	// Kafka replays these entries, of which the last may not be in the image.
	_, _, entries, err := w.readRaftStore()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := record.Each(entry.Data, func(e record.Entry) error {
			f, ok := e.Record.(*record.FeatureLevel)
			if !ok {
				return nil
			}
			if _, own := ownfeature.Find(f.Name); own {
				return fmt.Errorf("the metadata log has changed %s since its last snapshot, and Kafka does not know that feature. "+
					"Run klamm with the feature at level 0 until it has written a snapshot; metadata.log.max.snapshot.interval.ms sets how soon", f.Name)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
