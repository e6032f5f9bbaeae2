package broker

import (
	"context"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
)

// isCordonRecorded reports whether the controller has nothing more to learn about this broker's
// cordoned directories. It places replicas by the registration, which only heartbeats update.
func (b *Broker) isCordonRecorded(img *metadata.Image) bool {
	own, ok := img.Broker(b.cfg.NodeID)
	if !ok || own.Epoch != b.Epoch() || b.cfg.Cordoned == nil || !img.Level().HasCordonedDirs() {
		return true
	}
	cordoned := b.cfg.Cordoned()
	return len(cordoned) == len(own.CordonedLogDirs) && len(clusterstate.Without(cordoned, own.CordonedLogDirs...)) == 0
}

// awaitCordon waits until the controller places replicas by the committed value of cordoned.log.dirs.
func (b *Broker) awaitCordon(ctx context.Context) error {
	if err := b.CatchUp(ctx); err != nil {
		return err
	}
	_, err := b.applied.Wait(ctx, b.isCordonRecorded)
	return err
}
