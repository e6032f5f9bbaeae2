package buckettest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	logDir = "/logs"
	// fetchInterval is the time between two fetches of a follower.
	fetchInterval = 100 * time.Millisecond
)

// Broker is one broker. Each start replaces its services, and keeps its disk.
type Broker struct {
	ID protocol.NodeID
	FS *vfs.Mem
	// Bucket is the broker's own view of the bucket, for faults that only it has.
	Bucket *memstore.Store
	// Unreachable makes the requests of the backup and of tiered storage to this broker fail.
	Unreachable atomic.Bool
	// ClockLead is how far the clock of its backup is ahead, in nanoseconds.
	ClockLead atomic.Int64

	Logs         *storage.Store
	Replicas     *replica.Manager
	Transactions *txn.Service
	Tier         *tier.Service
	Backup       *backup.Service
	Restores     *restore.Service

	c *Cluster
	// writerID outlasts a restart, because the leader epochs do.
	writerID protocol.UUID
	epoch    protocol.BrokerEpoch
	cancel   context.CancelFunc
	tasks    sync.WaitGroup
}

// Start starts a broker with an empty disk.
func (c *Cluster) Start(id protocol.NodeID) *Broker {
	c.T.Helper()
	b := &Broker{ID: id, FS: vfs.NewMem(), Bucket: c.Bucket.Client(fmt.Sprint(c.StoreID, id)), c: c, writerID: protocol.NewUUID()}
	c.Must(storage.Format(b.FS, logDir, storage.MetaProperties{ClusterID: c.id(), NodeID: id}, time.Now()))
	b.Start()
	return b
}

func (c *Cluster) id() string { return "cluster-" + c.StoreID.String() }

// Start starts a broker again after Stop, and registers it as unfenced.
func (b *Broker) Start() {
	c := b.c
	c.T.Helper()
	b.epoch = protocol.BrokerEpoch(c.Image().Offset() + 1)
	c.Apply(&record.RegisterBroker{BrokerID: b.ID, BrokerEpoch: b.epoch, IncarnationID: protocol.NewUUID()})
	ctx, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	b.load(ctx)

	c.applying.Lock()
	defer c.applying.Unlock()
	img := c.Image()
	b.apply(c.replay(metadata.Empty(), slices.Collect(img.Records())), img)
	c.mu.Lock()
	c.running[b.ID] = b
	c.mu.Unlock()
	for _, run := range []func(context.Context) error{b.Transactions.Run, b.Tier.Run, b.Backup.Run, b.Restores.Run, b.runFetches} {
		b.tasks.Go(func() {
			if err := run(ctx); err != nil {
				c.T.Errorf("a task of broker %d: %v", b.ID, err)
			}
		})
	}
}

// load opens the logs and builds the services.
func (b *Broker) load(ctx context.Context) {
	c, img := b.c, b.c.Image()
	c.T.Helper()
	log := zerolog.New(zerolog.NewTestWriter(c.T)).Level(zerolog.InfoLevel).With().Int32("broker", int32(b.ID)).Logger()
	dir, err := storage.OpenDir(b.FS, logDir, time.Now())
	c.Must(err)
	cfg := storage.DefaultStoreConfig()
	cfg.LogConfig = func(topic string) storage.LogConfig { return topicConfig(img, topic).Log }
	b.Logs, err = storage.OpenStore(ctx, b.FS, []*storage.Dir{dir}, cfg, log)
	c.Must(err)

	replicas := func() *replica.Manager { return b.Replicas }
	concurrency := c.Machine.Budget().Remote
	b.Tier = tier.New(tier.Config{
		Node: b.ID, Store: b.Bucket, Source: c.Source, Logs: b.Logs, Replicas: replicas, TopicConfig: topicConfig,
		Interval: Interval, DeleteDelay: c.DeleteDelay, ReadBytes: 64 << 20, FS: b.FS, Dir: logDir,
		AuditBytesPerSecond: 10 << 20, AuditInterval: c.AuditInterval, Concurrency: concurrency,
		CatchUp: b.CatchUp, WriterID: b.writerID, MetadataEpochAt: c.metadataEpochAt, Dial: c.dial,
		FoundMarker: func(id protocol.UUID) { b.tasks.Go(func() { c.markStore(id) }) },
	}, log)
	b.Replicas = replica.NewManager(replica.Config{Node: b.ID, Store: replica.NewStore(b.Logs), TopicConfig: topicConfig, Tier: b.Tier}, log)
	b.Transactions = txn.New(txn.Config{
		Transactions: config.Transactions{MaxTimeout: time.Hour, IDExpiration: 24 * time.Hour, IDExpirationCheck: time.Hour},
		Node:         b.ID, MemoryBytes: 1 << 20, Replicas: replicas, ProducerIDs: &c.producerIDs, Dial: c.dial, CatchUp: b.CatchUp,
	}, log)
	b.Backup = backup.New(backup.Config{
		Node: b.ID, ClusterID: c.id(), Broker: b, Replicas: b.Replicas, Tier: b.Tier, Transactions: b.Transactions, Dial: c.dial,
		DeleteDelay: c.DeleteDelay, ObjectBytes: c.ObjectBytes, Schedule: c.Schedule, FS: b.FS, Dir: logDir,
		Now:           func() time.Time { return time.Now().Add(time.Duration(b.ClockLead.Load())) },
		ActivateStore: c.requestActivation,
	}, log)
	b.Restores = restore.New(restore.Config{
		Node: b.ID, Replicas: b.Replicas, Tier: b.Tier, Backup: b.Backup,
		Workers: concurrency.Downloads, MemoryBytes: concurrency.RestoreBytes,
		Finish: func(_ context.Context, t *metadata.Topic) error { c.advance(t.Name, metadata.RestoreDone); return nil },
	}, log)
}

func (b *Broker) apply(delta *metadata.Delta, img *metadata.Image) {
	b.Backup.SetSettings(backup.Settings(img.Layers(b.ID, nil).Backup()))
	b.Tier.Apply(delta, img)
	b.Replicas.Apply(delta, img)
	b.Restores.Apply(delta, img)
	b.Transactions.Apply(delta, img)
}

// Stop shuts the broker down cleanly and fences it. The metadata keeps its leaders and ISRs.
func (b *Broker) Stop() {
	b.c.T.Helper()
	b.halt()
	b.c.Must(b.Logs.Close(b.epoch, b.Replicas.HighWatermarks()))
	b.c.Must(b.Logs.Dirs()[0].Close())
	b.c.Apply(&record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.epoch, Fenced: 1})
}

func (b *Broker) halt() {
	b.c.Pass(0) // no request of another broker is running here
	b.c.mu.Lock()
	delete(b.c.running, b.ID)
	b.c.mu.Unlock()
	b.cancel()
	b.tasks.Wait()
}

// Image implements backup.Broker.
func (b *Broker) Image() *metadata.Image { return b.c.Image() }

// Epoch implements backup.Broker.
func (b *Broker) Epoch() protocol.BrokerEpoch { return b.epoch }

// CatchUp implements backup.Broker. A broker is never behind the metadata.
func (b *Broker) CatchUp(context.Context) error { return nil }

// runFetches copies the records of the running leaders. A fetch that fails is repeated in the next turn.
func (b *Broker) runFetches(ctx context.Context) error {
	for wait.Sleep(ctx, fetchInterval) {
		for p := range b.Replicas.Partitions() {
			for b.fetch(p) {
			}
		}
	}
	return nil
}

// fetch makes one fetch for a follower, and reports whether it has changed the log.
func (b *Broker) fetch(p *replica.Partition) bool {
	at, follows := p.Position()
	from := b.c.broker(at.Leader)
	if !follows || from == nil {
		return false
	}
	leader, ok := from.Replicas.Partition(p.TopicID(), p.TopicPartition().Partition)
	if !ok {
		return false
	}
	got, err := leader.Fetch(replica.FetchRequest{
		Offset: at.Offset, MaxBytes: 1 << 20, MinOneBatch: true, Replica: b.ID, ReplicaEpoch: b.epoch, LogStartOffset: at.LogStartOffset,
		HighWatermark: at.HighWatermark, CurrentLeaderEpoch: at.LeaderEpoch, LastFetchedEpoch: at.LastEpoch,
	})
	switch {
	case errors.Is(err, protocol.ErrOffsetMovedToTieredStorage):
		p.SkipRemote(at, got.LogStartOffset, leader.TierState().Log.LocalLogStartOffset())
		return false
	case errors.Is(err, protocol.ErrOffsetOutOfRange) && leader.LogStartOffset() > at.Offset:
		return p.StartOver(at, leader.LogStartOffset()) == nil
	case err != nil:
		return false
	case got.Diverges:
		return p.Truncate(at, got.DivergingEpoch, got.DivergingEnd) == nil
	}
	batches, err := bytesOf(got)
	return err == nil && p.AppendAsFollower(at, batches, got.HighWatermark, got.LogStartOffset) == nil && len(batches) > 0
}

// conn is a connection that carries only the steps of the backup and delegated uploads. So a transaction
// marker for the partition of another broker stays on its way.
type conn struct {
	c  *Cluster
	to protocol.NodeID
}

func (c *Cluster) dial(_ context.Context, to protocol.NodeID) (peer.Conn, error) {
	return conn{c, to}, nil
}

func (c conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	b := c.c.broker(c.to)
	if b == nil || b.Unreachable.Load() || req.Key() != kmsg.ListOffsets.Int16() {
		return nil, errors.New("connection refused")
	}
	time.Sleep(c.c.RoundTrip)
	req.SetVersion(req.MaxVersion())
	api := calls.Extend(server.API{}, b.Tier.Handler(), b.Backup.Handler())
	answer := api.Handle(ctx, &server.Request{Key: req.Key(), Version: req.GetVersion(), Body: req})
	return datatest.DecodeResponse(req, datatest.Complete(ctx, answer))
}

func (conn) Version(req kmsg.Request) (int16, error) { return req.MaxVersion(), nil }
func (conn) Close() error                            { return nil }

// producerIDs allocates producer IDs from 1.
type producerIDs struct{ last atomic.Int64 }

func (p *producerIDs) TryNext() (int64, bool)     { return p.last.Add(1), true }
func (p *producerIDs) Wait(context.Context) error { return nil }
