package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
)

// ErrSecondWriter means that the newest point is from another copy of the cluster, or from its future.
var ErrSecondWriter = errors.New("a second writer has taken recovery points under this cluster's store ID, or the cluster runs on an older copy of its disks")

// writerIn describes this broker, as the coordinator of a point with that metadata.
func (s *Service) writerIn(img *metadata.Image) point.Writer {
	w := point.Writer{Broker: s.cfg.Node, MetadataOffset: img.Offset(), MetadataEpoch: img.Epoch(), NextProducerID: img.NextProducerID()}
	if b, registered := img.Broker(s.cfg.Node); registered {
		w.BrokerEpoch, w.Incarnation = b.Epoch, b.IncarnationID.String()
	}
	return w
}

// isForeign reports whether a writer had metadata that is not in this cluster's history. Points of earlier
// releases name no writer. A recovery of the metadata chooses the copy that continues.
func (s *Service) isForeign(w point.Writer) bool {
	img := s.cfg.Broker.Image()
	if w == (point.Writer{}) || img.NextProducerID() >= w.NextProducerID+remote.RecoveredProducerIDs {
		return false
	}
	b, registered := img.Broker(w.Broker)
	return w.MetadataOffset > img.Offset() || s.cfg.Tier.HasLaterEpochAt(w.MetadataOffset, w.MetadataEpoch) ||
		(registered && (b.Epoch < w.BrokerEpoch || (b.Epoch == w.BrokerEpoch && b.IncarnationID.String() != w.Incarnation)))
}

// checkWriter fails if a point must not be continued, because another copy of the cluster has taken it.
func (s *Service) checkWriter(ctx context.Context, previous *point.Point) error {
	if !s.isForeign(previous.Writer) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := s.cfg.Broker.CatchUp(ctx); err != nil || !s.isForeign(previous.Writer) {
		return err
	}
	return fmt.Errorf("%w (the point %s has metadata that the controller lacks); stop every other copy of the cluster, then stop this one and run klamm metadata recover --skip-epochs",
		ErrSecondWriter, previous.ID)
}
