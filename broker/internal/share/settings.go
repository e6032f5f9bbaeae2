package share

import (
	"time"

	groups "github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
)

// settings are a group's settings in one metadata image.
type settings struct {
	image *metadata.Image
	inflight.Rules
	readCommitted bool
	// startEarliest and startAge are share.auto.offset.reset. If neither is set, it is latest.
	startEarliest bool
	startAge      time.Duration

	deadLetterTopic string
	copyRecords     bool
}

// settingsOf returns a group's current settings, which it caches until the metadata changes.
func (s *Service) settingsOf(g *group) *settings {
	img := s.image.Load()
	if cached := g.settings.Load(); cached != nil && cached.image == img {
		return cached
	}
	c := groups.Settings(img, s.cfg.Node, s.cfg.Static, g.name).Share
	level, _ := img.Feature(feature.Share)
	resolved := &settings{
		image: img, readCommitted: c.ReadCommitted, startEarliest: c.OffsetReset == "earliest", startAge: c.OffsetResetAge(),
		deadLetterTopic: c.DeadLetterTopic, copyRecords: c.DeadLetterCopy,
		Rules: inflight.Rules{
			LockDuration: c.LockDuration, DeliveryLimit: int16(c.DeliveryLimit), MaxInFlight: int64(c.MaxLocks),
			Renew: c.Renew, DeadLetters: c.DeadLetterTopic != "" && level >= levelDeadLetters,
		},
	}
	g.settings.Store(resolved)
	return resolved
}

// deadLetterSettings returns the settings of a dead-letter topic, which need not exist.
func (s *Service) deadLetterSettings(topic string) config.DeadLetters {
	img := s.image.Load()
	layers := img.Layers(s.cfg.Node, s.cfg.Static)
	layers.Topic = img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})
	return config.ResolveDeadLetters(layers)
}
