package broker

import (
	"context"
	"regexp"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// The names in this file are released, and so keep working. klamm itself uses none of them. They
// list the released fields and methods, so that the internal services can grow without publishing more.

// Tier moves the records of tiered topics to a bucket and reads them back (KIP-405). It implements
// replica.Tier, and must get each metadata change before the replicas do.
//
// Deprecated: Embed a whole node with the root package.
type Tier struct{ releasedTier }

var _ replica.ProducerGuard = (*Tier)(nil)

type releasedTier interface {
	Read(p *replica.Partition, offset int64, maxBytes int) (*storage.Blocks, error)
	FindTimestamp(ctx context.Context, p *replica.Partition, timestampMs, below int64) (storage.TimestampOffset, bool, error)
	UploadedEnd(context.Context, *replica.Partition) (int64, error)
	RoleChanged(*replica.Partition)
	Redirected(*replica.Partition)
	SkipRemote(p *replica.Partition, at replica.Position, leaderLogStart, leaderLocalStart int64)
	RefusesProducers() error

	Apply(*metadata.Delta, *metadata.Image)
	Run(context.Context) error
	SetLimits(config.RemoteLimits)
	LookupTimeout() time.Duration
	Status() tier.Status
	Partitions() []tier.PartitionStatus
	UnknownTopics() []protocol.UUID

	SetBackup(tier.Backup)
	Sweeper() protocol.NodeID
	Bucket() (remote.Cluster, error)
	AdmitUpload(ctx context.Context, bytes int64) error
	Manifest(*replica.Partition, replica.TierState) (*remote.Manifest, error)
	Seed(ctx context.Context, p *replica.Partition, first *remote.Manifest) error
}

func (t *Tier) service() *tier.Service { return t.releasedTier.(*tier.Service) }

// TierConfig configures a Tier.
//
// Deprecated: Embed a whole node with the root package.
type TierConfig struct {
	Node protocol.NodeID
	// Source has the backups of other clusters. If it is nil, Store has them.
	Store, Source objectstore.Store
	Logs          *storage.Store
	Replicas      func() *replica.Manager
	TopicConfig   func(img *metadata.Image, topic string) replica.TopicConfig
	// FoundMarker reports a store's marker to the controller; see Broker.ReportMarker.
	FoundMarker func(store protocol.UUID)
	// Interval is remote.log.manager.task.interval.ms, and DeleteDelay klamm.remote.delete.delay.ms.
	// SweepInterval is the time between two listings of the topics, by default one hour.
	Interval, DeleteDelay, SweepInterval time.Duration
	// ReadBytes is the memory for downloaded records and indexes.
	ReadBytes int64
	// Dir keeps the tier's own files.
	FS  vfs.FS
	Dir string
}

// NewTier returns a Tier that makes no request until it runs.
//
// Deprecated: Embed a whole node with the root package.
func NewTier(cfg TierConfig, log zerolog.Logger) *Tier {
	return &Tier{tier.New(tier.Config{
		Node: cfg.Node, Store: cfg.Store, Source: cfg.Source, Logs: cfg.Logs, Replicas: cfg.Replicas, TopicConfig: cfg.TopicConfig,
		FoundMarker: cfg.FoundMarker, Interval: cfg.Interval, DeleteDelay: cfg.DeleteDelay, SweepInterval: cfg.SweepInterval,
		ReadBytes: cfg.ReadBytes, FS: cfg.FS, Dir: cfg.Dir,
	}, log)}
}

// Backup is a broker's part in taking recovery points. Its Serve wraps the handler of ListOffsets,
// and its CleanerLimit replaces the cleaner's high watermark.
//
// Deprecated: Embed a whole node with the root package.
type Backup struct{ releasedBackup }

type releasedBackup interface {
	Run(context.Context) error
	Serve(server.API) server.API
	CleanerLimit(topicID protocol.UUID, index int32) int64
	Enabled() bool
	KeepFrom(time.Time) time.Time
	Status() backup.Status
}

// SetSettings must be called before the cleaner and the tier run, and after each change.
func (b *Backup) SetSettings(s BackupSettings) {
	b.releasedBackup.(*backup.Service).SetSettings(backup.Settings{Interval: s.Interval, Exclude: s.Exclude})
}

// BackupConfig configures a Backup. NewBackup ignores Node, ClusterID, Broker and ActivateStore.
//
// Deprecated: Embed a whole node with the root package.
type BackupConfig struct {
	Node         protocol.NodeID
	ClusterID    string
	Broker       backup.Broker
	Replicas     *replica.Manager
	Tier         *Tier
	Transactions *txn.Service
	Dial         peer.Dial
	// DeleteDelay is klamm.remote.delete.delay.ms.
	DeleteDelay   time.Duration
	ActivateStore func(context.Context) error
	// ObjectBytes is the size at which objects are split. Default: 64 MiB.
	ObjectBytes int64
}

// BackupSettings are the settings of a Backup that can change at run time.
//
// Deprecated: Embed a whole node with the root package.
type BackupSettings struct {
	// Interval is klamm.backup.interval.ms.
	Interval time.Duration
	// Exclude is klamm.backup.exclude.topics, or nil.
	Exclude *regexp.Regexp
}

// NewBackup returns the broker's Backup. It must precede the tier's Apply and Run.
//
// Deprecated: Embed a whole node with the root package.
func (b *Broker) NewBackup(cfg BackupConfig, transactions *Transactions) *Backup {
	if transactions != nil {
		cfg.Transactions = transactions.service
	}
	return &Backup{backup.New(backup.Config{
		Node: b.cfg.NodeID, ClusterID: b.cfg.ClusterID, Broker: b, ActivateStore: backup.StoreActivator(b.cfg.Requests),
		Replicas: cfg.Replicas, Tier: cfg.Tier.service(), Transactions: cfg.Transactions, Dial: cfg.Dial,
		DeleteDelay: cfg.DeleteDelay, ObjectBytes: cfg.ObjectBytes,
	}, b.baseLog)}
}

// Restores loads the partitions of restored topics. It must get each metadata change after the replicas.
//
// Deprecated: Embed a whole node with the root package.
type Restores struct{ releasedRestores }

type releasedRestores interface {
	Apply(*metadata.Delta, *metadata.Image)
	Run(context.Context) error
	Partitions() []restore.PartitionStatus
}

// RestoresConfig configures Restores. NewRestores ignores Node and Finish.
//
// Deprecated: Embed a whole node with the root package.
type RestoresConfig struct {
	Node     protocol.NodeID
	Replicas *replica.Manager
	Tier     *Tier
	Finish   func(ctx context.Context, topic *metadata.Topic) error
}

// NewRestores returns the broker's Restores.
//
// Deprecated: Embed a whole node with the root package.
func (b *Broker) NewRestores(cfg RestoresConfig) *Restores {
	return &Restores{restore.New(restore.Config{
		Node: b.cfg.NodeID, Replicas: cfg.Replicas, Tier: cfg.Tier.service(), Finish: restore.Finisher(b.cfg.Requests, b.Image),
	}, b.baseLog)}
}
