package broker

import (
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
)

// The names in this file are released, and so keep working. klamm itself uses none of them.

// Tier moves the records of tiered topics to a bucket and reads them back (KIP-405). It implements
// replica.Tier, and must get each metadata change before the replicas do.
//
// Deprecated: Embed a whole node with the root package.
type Tier = tier.Service

// TierConfig configures a Tier.
//
// Deprecated: Embed a whole node with the root package.
type TierConfig = tier.Config

// NewTier returns a Tier that makes no request until it runs.
//
// Deprecated: Embed a whole node with the root package.
func NewTier(cfg TierConfig, log zerolog.Logger) *Tier { return tier.New(cfg, log) }

// Backup is a broker's part in taking recovery points. Its Serve wraps the handler of ListOffsets,
// and its CleanerLimit replaces the cleaner's high watermark.
//
// Deprecated: Embed a whole node with the root package.
type Backup = backup.Service

// BackupConfig configures a Backup.
//
// Deprecated: Embed a whole node with the root package.
type BackupConfig = backup.Config

// BackupSettings are the settings of a Backup that can change at run time.
//
// Deprecated: Embed a whole node with the root package.
type BackupSettings = backup.Settings

// NewBackup fills in the fields of cfg that describe the broker. It must precede the tier's Apply and Run.
//
// Deprecated: Embed a whole node with the root package.
func (b *Broker) NewBackup(cfg BackupConfig, transactions *Transactions) *Backup {
	cfg.Node, cfg.ClusterID, cfg.Broker, cfg.ActivateStore = b.cfg.NodeID, b.cfg.ClusterID, b, backup.StoreActivator(b.cfg.Requests)
	if transactions != nil {
		cfg.Transactions = transactions.service()
	}
	return backup.New(cfg, b.baseLog)
}

// Restores loads the partitions of restored topics. It must get each metadata change after the replicas.
//
// Deprecated: Embed a whole node with the root package.
type Restores = restore.Service

// RestoresConfig configures Restores.
//
// Deprecated: Embed a whole node with the root package.
type RestoresConfig = restore.Config

// NewRestores fills in the fields of cfg that describe the broker.
//
// Deprecated: Embed a whole node with the root package.
func (b *Broker) NewRestores(cfg RestoresConfig) *Restores {
	cfg.Node, cfg.Finish = b.cfg.NodeID, restore.Finisher(b.cfg.Requests, b.Image)
	return restore.New(cfg, b.baseLog)
}
