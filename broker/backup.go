package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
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
	cfg.Node, cfg.ClusterID, cfg.Broker, cfg.ActivateStore = b.cfg.NodeID, b.cfg.ClusterID, b, b.activateStore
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
	cfg.Node, cfg.Finish = b.cfg.NodeID, b.finishRestore
	return restore.New(cfg, b.baseLog)
}

// activateStore finalizes klamm.remote.version.
func (b *Broker) activateStore(ctx context.Context) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.Remote, MaxVersionLevel: 1, UpgradeType: 1}}
	resp, err := b.cfg.Requests.Do(ctx, req)
	if err != nil {
		return err
	}
	result := resp.(*kmsg.UpdateFeaturesResponse)
	return peer.ErrorOf(result.ErrorCode, result.ErrorMessage)
}

// finishRestore records that a topic no longer needs its backup.
func (b *Broker) finishRestore(ctx context.Context, topic *metadata.Topic) error {
	origin := b.Image().Origin(topic.Name)
	origin.State, origin.SinceMs = metadata.RestoreDone, time.Now().UnixMilli()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name}}
	wire.Origin.Set(&req.Resources[0].UnknownTags, []byte(origin.String()))
	resp, err := b.cfg.Requests.Do(ctx, req)
	if err != nil {
		return err
	}
	for _, result := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		err = peer.ErrorOf(result.ErrorCode, result.ErrorMessage)
	}
	return err
}
