package repair

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

type brokers = []protocol.NodeID

var (
	topicID, dirID = protocol.UUID{1}, protocol.UUID{9}
	testPartition  = protocol.TopicPartition{Topic: "t"}
)

// logEnd is the number of batches in the log, each of which has one record.
const logEnd = 3

// broker is broker 1 with one replica. It also plays the controller and broker 2, which has an intact
// copy. Its tests call round themselves, and wait for the repairs that it starts.
type broker struct {
	*Service
	t       *testing.T
	mem     *vfs.Mem
	store   *storage.Store
	disk    *storage.Log
	batches [][]byte

	// These describe the cluster.
	partition     protocol.TopicPartition
	assignment    metadata.Partition
	highWatermark int64
	moving        bool
	hasBacklog    bool
	peerFenced    bool
	peerErr       error

	// These count what the service has done.
	visits, fetches, elections int
}

func runBroker(t *testing.T, test func(*broker)) {
	synctest.Test(t, func(t *testing.T) {
		b := &broker{t: t, mem: vfs.NewMem(), partition: testPartition, highWatermark: logEnd, assignment: metadata.Partition{
			Leader: 1, Replicas: brokers{1, 2}, ISR: brokers{1, 2}, Directories: []protocol.UUID{dirID, {8}},
		}}
		b.openLog()
		b.Service = New(Config{Node: 1, Logs: b.store, Replicas: b.replicas, Assign: b.assign, Controller: b, Request: b.respond}, zerolog.Nop())
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = b.store.Run(ctx, nil) }) // its scrub finds the damage
		test(b)
	})
}

func (b *broker) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) openLog() {
	b.check(storage.Format(b.mem, "/data", storage.MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: dirID}, time.Now()))
	dir, err := storage.OpenDir(b.mem, "/data", time.Now())
	b.check(err)
	cfg := storage.DefaultStoreConfig()
	cfg.ScrubInterval, cfg.ScrubBytesPerSecond = time.Second, math.MaxInt64
	b.store, err = storage.OpenStore(b.t.Context(), b.mem, []*storage.Dir{dir}, cfg, zerolog.Nop())
	b.check(err)
	b.disk, err = b.store.Create(testPartition, topicID, nil)
	b.check(err)
	for i := range logEnd {
		builder := batch.NewBuilder(batch.Options{})
		builder.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Appendf(nil, "value %d", i)})
		built, err := builder.Build()
		b.check(err)
		_, err = b.disk.AppendAsLeader(built, 0, storage.AppendOptions{})
		b.check(err)
		b.batches = append(b.batches, bytes.Clone(built))
	}
	b.check(b.disk.Roll())
	b.check(b.disk.Flush(logEnd))
}

// damage changes the record at offset 1, and waits until the store has found that.
func (b *broker) damage() {
	f, err := b.mem.OpenWrite(filepath.Join(b.disk.Path(), fmt.Sprintf("%020d.log", 0)))
	b.check(err)
	_, err = f.WriteAt([]byte{0xff}, int64(2*len(b.batches[0])-3))
	b.check(err)
	b.check(f.Close())
	for began := time.Now(); len(b.store.DamagedLogs()) == 0; time.Sleep(time.Second) {
		if time.Since(began) > time.Hour {
			b.t.Fatal("the scrub has not found the damage")
		}
	}
	synctest.Wait()
}

func (b *broker) replicas() (*metadata.Image, []Replica) {
	b.visits++
	delta := imagetest.Delta(b.t, metadata.Empty(),
		&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)},
		&record.RegisterBroker{BrokerID: 1},
		&record.RegisterBroker{BrokerID: 2, Fenced: b.peerFenced},
	)
	return delta.Apply(3, 1, 0), []Replica{{
		TopicPartition: b.partition, TopicID: topicID, Log: b.disk, Assignment: new(b.assignment), Moving: b.moving,
		HasBacklog:    b.hasBacklog,
		HighWatermark: func() int64 { return b.highWatermark },
	}}
}

func (b *broker) assign(_ context.Context, dirs []Directory) {
	if len(dirs) != 1 || dirs[0].TopicID != topicID {
		b.t.Fatalf("the service reports %v", dirs)
	}
	b.assignment.Directories = []protocol.UUID{dirs[0].ID, {8}}
	b.Recheck()
}

func (b *broker) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	b.elections += len(req.(*kmsg.ElectLeadersRequest).Topics[0].Partitions)
	return req.ResponseKind(), nil
}

func (b *broker) respond(_ context.Context, _ protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
	fetch, ok := req.(*kmsg.FetchRequest)
	if !ok {
		end := []kmsg.ListOffsetsResponseTopicPartition{{Offset: logEnd}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: end}}}, b.peerErr
	}
	b.fetches++
	records := []kmsg.FetchResponseTopicPartition{{RecordBatches: slices.Concat(b.batches[fetch.Topics[0].Partitions[0].FetchOffset:]...)}}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: records}}}, b.peerErr
}

// step runs a round, and waits for its repairs.
func (b *broker) step() {
	b.round(b.t.Context())
	b.repairs.Wait()
}

func (b *broker) wantWithdrawn(want bool) {
	b.t.Helper()
	if got := IsWithdrawn(&b.assignment, 1); got != want {
		b.t.Fatalf("withdrawn is %v, want %v", got, want)
	}
}

func TestHealthyBrokerVisitsNoReplica(t *testing.T) {
	runBroker(t, func(b *broker) {
		b.step()
		b.Recheck()
		b.step()
		b.step()
		if b.visits != 1 {
			b.t.Errorf("three rounds and one Recheck caused %d visits, want 1", b.visits)
		}
	})
}

func TestDamagedReplicaWithdrawsIsRepairedAndReturns(t *testing.T) {
	runBroker(t, func(b *broker) {
		b.damage()
		b.step()
		b.wantWithdrawn(true)
		slice, err := b.disk.Read(0, 1<<20, logEnd, true)
		b.check(err)
		defer slice.Release()
		if data, err := slice.Bytes(); err != nil || !bytes.Equal(data, slices.Concat(b.batches...)) {
			b.t.Fatalf("the repaired log differs from the original: %v", err)
		}
		b.step()
		if withdrawn, repaired := b.Stats(); withdrawn != 1 || repaired != 1 || b.assignment.Directories[0] != dirID {
			b.t.Errorf("%d withdrawn, %d repaired and directories %v; want 1, 1 and the real directory", withdrawn, repaired, b.assignment.Directories)
		}
		b.step()
		if withdrawn, _ := b.Stats(); withdrawn != 0 {
			b.t.Errorf("%d replicas still count as withdrawn", withdrawn)
		}
	})
}

func TestDamagedReplicaWithdrawsOnlyIfAnotherCanLead(t *testing.T) {
	onlyInELR := func(b *broker) { b.assignment.ISR, b.assignment.ELR = brokers{1}, brokers{2} }
	for name, c := range map[string]struct {
		prepare   func(*broker)
		withdraws bool
	}{
		"the other is in the ISR":                {func(*broker) {}, true},
		"the other is fenced":                    {func(b *broker) { b.peerFenced = true }, false},
		"the other has withdrawn":                {func(b *broker) { b.assignment.Directories[1] = protocol.LostDir }, false},
		"the other can rejoin the ISR":           {onlyInELR, false},
		"uncommitted damage keeps it out":        {func(b *broker) { onlyInELR(b); b.highWatermark = 1 }, true},
		"the other lacks acknowledged records":   {func(b *broker) { b.hasBacklog = true }, false},
		"it lacks them, and damage keeps it out": {func(b *broker) { onlyInELR(b); b.highWatermark, b.hasBacklog = 1, true }, false},
		"a move has reported its directory":      {func(b *broker) { b.moving = true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			runBroker(t, func(b *broker) {
				b.peerErr = protocol.ErrBrokerNotAvailable
				c.prepare(b)
				b.damage()
				b.step()
				b.wantWithdrawn(c.withdraws)
			})
		})
	}
}

func TestFailedRepairBacksOffUntilThePeersChange(t *testing.T) {
	runBroker(t, func(b *broker) {
		b.peerErr = protocol.ErrBrokerNotAvailable
		b.damage()
		var attempts []int
		for round := range 8 {
			b.fetches = 0
			b.step()
			if b.fetches > 0 {
				attempts = append(attempts, round)
			}
			time.Sleep(roundInterval)
		}
		if want := []int{0, 1, 3, 7}; !slices.Equal(attempts, want) {
			b.t.Errorf("it fetched in rounds %v, want %v", attempts, want)
		}
		b.peerFenced = true
		b.step()
		b.peerFenced, b.peerErr = false, nil
		b.step()
		if damage := b.disk.Damage(); len(damage) > 0 {
			b.t.Errorf("after the peer's restart, the damage %v remains", damage)
		}
	})
}

func TestElectionIsRequestedUnlessTheControllerHoldsIt(t *testing.T) {
	runBroker(t, func(b *broker) {
		b.assignment.Leader = protocol.NoNode
		b.SetControllerElects(true)
		b.Recheck()
		b.step()
		if b.elections != 0 {
			b.t.Error("it requested an election from a controller that holds one by itself")
		}
		b.SetControllerElects(false)
		b.step()
		if b.elections != 1 {
			b.t.Errorf("it requested %d elections, want 1", b.elections)
		}
	})
}
