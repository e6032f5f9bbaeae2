package tier

import (
	"context"
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
)

// A recovery of the metadata can lose the store ID, together with the tiered topics. Other clusters
// may share the bucket, so only a broker's own list tells which folders were this cluster's.

// maxStores is how many store IDs sidefile.RemoteStores keeps.
const maxStores = 16

// checkFormerStores finds the earlier stores that have objects, and reports whether there may be any.
func (s *Service) checkFormerStores(ctx context.Context) bool {
	img := s.image.Load()
	if img.Offset() < 0 {
		return false
	}
	current, active := img.RemoteStore()
	stores, err := s.readIDs(sidefile.RemoteStores)
	if err == nil && active && !slices.Contains(stores, current) {
		stores = append(stores[max(len(stores)+1-maxStores, 0):], current)
		err = s.saveIDs(sidefile.RemoteStores, stores)
	}
	if err != nil { // a full volume needs the bucket most, so the other work goes on
		s.log.Warn().Err(err).Msg("cannot update the list of store IDs")
	}
	var former []protocol.UUID
	for _, id := range stores {
		if id == current {
			continue
		}
		topics, err := remote.Cluster{Store: s.store, ID: id}.Topics(ctx)
		if err != nil {
			return true // the failed request causes a check of the bucket
		}
		if len(topics) > 0 {
			former = append(former, id)
		}
	}
	s.sweep.mu.Lock()
	defer s.sweep.mu.Unlock()
	s.sweep.former = former
	return len(former) > 0 || err != nil
}
