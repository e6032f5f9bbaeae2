package node

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// downgradeGuard keeps earlier releases from starting on a controller's directory while
// one of klamm's own features is finalized. Their snapshots would drop the store ID, and they would
// ignore mirrors, policies and the balancer's rules. A broker needs no guard, because its
// registration is refused.
type downgradeGuard struct {
	n       *node
	changed chan struct{} // size 1
}

// guardRetryPause follows a failed write, as on a full volume.
const guardRetryPause = 10 * time.Second

// Publish implements replay.Subscriber.
func (g downgradeGuard) Publish(delta *metadata.Delta, _ *metadata.Image) {
	if delta.FeaturesChanged() {
		wait.Signal(g.changed)
	}
}

// run outlasts the quorum member, so a clean shutdown leaves the result of the last image.
func (g downgradeGuard) run(ctx context.Context) error {
	g.n.Metadata.Replayer.Subscribe(g)
	for wait.Receive(ctx, g.changed) {
		if !g.update() {
			wait.Sleep(ctx, guardRetryPause)
			wait.Signal(g.changed)
		}
	}
	if len(g.changed) > 0 {
		g.update()
	}
	return nil
}

var downgradeGuardTask = failure.Task{
	Work: "record in meta.properties whether earlier releases may start",
	Step: host.CheckMetadataDir,
}

func (g downgradeGuard) update() (ok bool) {
	img, version := g.n.Metadata.Replayer.Image(), storage.MetaPlain
	switch {
	case !g.n.Config.Node.IsController:
	case ownfeature.Cluster.IsFinalized(img):
		version = storage.MetaManaged
	case ownfeature.Mirror.IsFinalized(img):
		version = storage.MetaMirrored
	case ownfeature.Remote.IsFinalized(img):
		version = storage.MetaTiered
	}
	err := storage.SetMetaVersion(vfs.OS(), g.n.Config.Dirs.Metadata, version, time.Now())
	g.n.Tasks.Report(downgradeGuardTask, err)
	if err != nil {
		g.n.Log.Warn().Err(err).Msg("cannot record in meta.properties whether earlier releases may start")
	}
	return err == nil
}
