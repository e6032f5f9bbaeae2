package broker

import (
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/protocol"
)

// Tier moves the records of tiered topics to a bucket and reads them back (KIP-405). It implements
// replica.Tier, and must get each metadata change before the replicas do.
type Tier = tier.Service

// TierConfig configures a Tier.
type TierConfig = tier.Config

// NewTier returns a Tier that makes no request until it runs.
func NewTier(cfg TierConfig, log zerolog.Logger) *Tier { return tier.New(cfg, log) }

// ReportMarker tells the controller, in all further heartbeats, that a store has its marker. It
// serves as TierConfig.FoundMarker.
func (b *Broker) ReportMarker(store protocol.UUID) {
	h := b.heartbeater.Load()
	h.markedStore.Store(&store)
	h.sendNow()
}
