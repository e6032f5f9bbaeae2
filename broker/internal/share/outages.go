package share

import (
	"github.com/klamm/klamm/broker/coordinator"
	groups "github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// outages implements sharestate.Config.Outages.
func (s *Service) outages(key sharestate.Key) sharestate.Outages {
	img := s.image.Load()
	o := sharestate.Outages{
		StateLost: mayHaveLostKey(img, protocol.ShareGroupStateTopic, key.String()),
		GroupLost: mayHaveLostKey(img, protocol.OffsetsTopic, key.Group),
		StartsAtEnd: func() bool {
			return groups.Settings(img, s.cfg.Node, s.cfg.Static, key.Group).Share.OffsetReset == "latest"
		},
	}
	if p, err := lookUp(img, key.Partition); err == nil {
		for _, e := range p.UncleanElections {
			o.Elections = append(o.Elections, logreport.Election{LeaderEpoch: e.LeaderEpoch, From: e.From})
		}
	}
	return o
}

// mayHaveLostKey reports whether the partition of a coordinator's topic that holds a key has had an unclean election.
func mayHaveLostKey(img *metadata.Image, topic, key string) bool {
	t, ok := img.Topic(topic)
	if !ok {
		return false
	}
	p, ok := t.Partition(coordinator.PartitionOf(key, t.NumPartitions()))
	return ok && len(p.UncleanElections) > 0
}
