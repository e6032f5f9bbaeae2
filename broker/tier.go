package broker

import (
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/tier"
)

// Tier moves the records of tiered topics to a bucket and reads them back (KIP-405). It implements
// replica.Tier, and must get each metadata change before the replicas do.
type Tier = tier.Service

// TierConfig configures a Tier.
type TierConfig = tier.Config

// NewTier returns a Tier that makes no request until it runs.
func NewTier(cfg TierConfig, log zerolog.Logger) *Tier { return tier.New(cfg, log) }
