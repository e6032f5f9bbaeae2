package broker

import (
	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/restore"
)

// Backup is a broker's part in taking recovery points. Its Serve wraps the handler of ListOffsets,
// and its CleanerLimit replaces the cleaner's high watermark.
type Backup = backup.Service

// BackupConfig configures a Backup.
type BackupConfig = backup.Config

// BackupSettings are the settings of a Backup that can change at run time.
type BackupSettings = backup.Settings

// NewBackup fills in the fields of cfg that describe the broker. It must precede the tier's Apply and Run.
func (b *Broker) NewBackup(cfg BackupConfig, transactions *Transactions) *Backup {
	cfg.Node, cfg.ClusterID, cfg.Broker = b.cfg.NodeID, b.cfg.ClusterID, b
	if transactions != nil {
		cfg.Transactions = transactions.service
	}
	return backup.New(cfg, b.baseLog)
}

// Restores loads the partitions of restored topics. It must get each metadata change after the replicas.
type Restores = restore.Service

// RestoresConfig configures Restores.
type RestoresConfig = restore.Config

// NewRestores fills in the fields of cfg that describe the broker.
func (b *Broker) NewRestores(cfg RestoresConfig) *Restores {
	cfg.Node = b.cfg.NodeID
	return restore.New(cfg, b.baseLog)
}
