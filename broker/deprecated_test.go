package broker_test

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// This is a program written against release cd980a53, in which these types were aliases of internal
// ones. scripts/apidiff cannot compare them with those, so the compiler does.
func TestDeprecatedServicesKeepWorking(t *testing.T) {
	b := broker.New(broker.Config{NodeID: 1}, zerolog.Nop())
	tier := broker.NewTier(broker.TierConfig{
		Node: protocol.NodeID(1), Store: nil, Source: nil, Logs: (*storage.Store)(nil), Replicas: func() *replica.Manager { return nil },
		TopicConfig: func(*metadata.Image, string) replica.TopicConfig { return replica.TopicConfig{} }, FoundMarker: b.ReportMarker,
		Interval: time.Second, DeleteDelay: time.Hour, SweepInterval: time.Hour, ReadBytes: int64(1 << 20), FS: vfs.NewMem(), Dir: "/",
	}, zerolog.Nop())
	backup := b.NewBackup(broker.BackupConfig{
		Node: protocol.NodeID(1), ClusterID: "", Broker: b, Replicas: (*replica.Manager)(nil), Tier: tier, Transactions: nil,
		Dial: func(context.Context, protocol.NodeID) (broker.PeerConn, error) {
			return nil, protocol.ErrBrokerNotAvailable
		},
		DeleteDelay: time.Hour, ActivateStore: func(context.Context) error { return nil }, ObjectBytes: int64(1 << 20),
	}, nil)
	restores := b.NewRestores(broker.RestoresConfig{
		Node: protocol.NodeID(1), Replicas: (*replica.Manager)(nil), Tier: tier, Finish: func(context.Context, *metadata.Topic) error { return nil },
	})

	type task interface{ Run(context.Context) error }
	var _ interface {
		replica.Tier
		broker.Replicas
		task
		Sweeper() protocol.NodeID
		UnknownTopics() []protocol.UUID
		AdmitUpload(context.Context, int64) error
	} = tier
	var _ interface {
		task
		Serve(server.API) server.API
		CleanerLimit(protocol.UUID, int32) int64
		KeepFrom(time.Time) time.Time
	} = backup
	var _ interface {
		broker.Replicas
		task
	} = restores

	tier.SetBackup(backup)
	tier.SetLimits(config.RemoteLimits{ListOffsetsTimeout: 7 * time.Second})
	if got := tier.LookupTimeout(); got != 7*time.Second {
		t.Errorf("the tier has a lookup timeout of %v, want 7 s", got)
	}
	backup.SetSettings(broker.BackupSettings(config.Backup{Interval: time.Minute, Exclude: regexp.MustCompile("x")}))
	if got := backup.Status().Interval; !backup.Enabled() || got != time.Minute {
		t.Errorf("the backup has an interval of %v, want a minute", got)
	}
	if got := restores.Partitions(); len(got) != 0 {
		t.Errorf("a new broker restores %v", got)
	}
}
