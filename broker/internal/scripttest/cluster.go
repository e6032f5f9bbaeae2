package scripttest

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/memlogs"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// brokers are registered and unfenced when a script starts. Each has a replica of every partition.
var brokers = []protocol.NodeID{1, 2, 3}

// Cluster is the environment of the services under test.
type Cluster struct {
	t        *testing.T
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	commands func(Command)
	stores   map[protocol.NodeID]*store

	applyMu     sync.Mutex // serializes metadata changes; taken before mu
	subscribers []func(*metadata.Delta, *metadata.Image)

	mu     sync.Mutex
	image  *metadata.Image
	peers  map[protocol.NodeID]string // set by the command peer
	events []event
}

func newCluster(t *testing.T) *Cluster {
	c := &Cluster{t: t, image: metadata.Empty(), stores: make(map[protocol.NodeID]*store), peers: make(map[protocol.NodeID]string)}
	c.ctx, c.cancel = context.WithCancel(t.Context())
	return c
}

func (c *Cluster) stop() {
	c.cancel()
	c.running.Wait()
}

// Go runs background work. Its context ends with the script.
func (c *Cluster) Go(work func(context.Context)) { c.running.Go(func() { work(c.ctx) }) }

// Start runs a service until the script ends, and passes it every metadata change.
func (c *Cluster) Start(run func(context.Context) error, apply func(*metadata.Delta, *metadata.Image)) {
	c.subscribers = append(c.subscribers, apply)
	c.Go(func(ctx context.Context) {
		if err := run(ctx); err != nil {
			c.t.Error(err)
		}
	})
}

// Replicas creates the replicas of a broker. They see each metadata change before the services
// that are started afterwards.
func (c *Cluster) Replicas(id protocol.NodeID) *replica.Manager {
	s := new(store)
	log := storage.DefaultLogConfig()
	log.SegmentIndexBytes = 4096 // the in-memory file system allocates all of it
	s.replicas = replica.NewManager(replica.Config{Node: id, Store: s, TopicConfig: func(*metadata.Image, string) replica.TopicConfig {
		return replica.TopicConfig{Log: log, MinInSyncReplicas: 1, MaxMessageBytes: 1 << 20, Deletes: true}
	}}, zerolog.Nop())
	c.stores[id], c.subscribers = s, append(c.subscribers, s.replicas.Apply)
	return s.replicas
}

// Image returns the current metadata.
func (c *Cluster) Image() *metadata.Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.image
}

// Apply changes the metadata.
func (c *Cluster) Apply(records ...record.Record) {
	c.applyMu.Lock()
	defer c.applyMu.Unlock()
	delta := imagetest.Delta(c.t, c.Image(), records...)
	img := delta.Apply(delta.Base().Offset()+int64(len(records)), 1, 0)
	c.mu.Lock()
	c.image = img
	c.mu.Unlock()
	for _, apply := range c.subscribers {
		apply(delta, img)
	}
}

// TopicID returns the ID that a topic of that name has, whether or not it exists.
func TopicID(name string) (id protocol.UUID) {
	copy(id[:], name)
	return id
}

// TopicName is the inverse of TopicID, for names of up to 16 bytes.
func TopicName(id protocol.UUID) string { return strings.TrimRight(string(id[:]), "\x00") }

// CreateTopic creates a topic with one partition per leader. Only the leader is in the ISR, so
// its appends are committed at once.
func (c *Cluster) CreateTopic(name string, configs map[string]string, leaders ...protocol.NodeID) {
	records := []record.Record{&record.Topic{Name: name, TopicID: TopicID(name)}}
	for i, leader := range leaders {
		records = append(records, &record.Partition{TopicID: TopicID(name), PartitionID: int32(i), Replicas: brokers, ISR: isrOf(leader), Leader: leader})
	}
	for key, value := range configs {
		records = append(records, &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: name, Name: key, Value: &value})
	}
	c.Apply(records...)
}

func isrOf(leader protocol.NodeID) []protocol.NodeID {
	if leader == protocol.NoNode {
		return []protocol.NodeID{}
	}
	return []protocol.NodeID{leader}
}

func (c *Cluster) registerBrokers() {
	for _, id := range brokers {
		c.register(id)
	}
}

func (c *Cluster) register(id protocol.NodeID) {
	c.Apply(&record.RegisterBroker{BrokerID: id, BrokerEpoch: protocol.BrokerEpoch(c.Image().Offset() + 1)})
}

// Replica returns a broker's replica of a partition.
func (c *Cluster) Replica(broker protocol.NodeID, tp protocol.TopicPartition) *replica.Partition {
	p, ok := c.stores[broker].replicas.Partition(TopicID(tp.Topic), tp.Partition)
	if !ok {
		c.t.Fatalf("broker %d has no replica of %s", broker, tp)
	}
	return p
}

var resourceTypes = map[string]int8{"topic": metadata.ResourceTopic, "group": metadata.ResourceGroup, "broker": metadata.ResourceBroker}

func (c *Cluster) run(cmd Command) {
	node := func(i int) protocol.NodeID { return protocol.NodeID(cmd.Number(cmd.Word(i))) }
	switch cmd.Cmd {
	case "topic":
		var leaders []protocol.NodeID
		for i := 1; i < len(cmd.CmdArgs); i++ {
			leaders = append(leaders, node(i))
		}
		c.CreateTopic(cmd.Word(0), nil, leaders...)
	case "delete-topic":
		c.Apply(&record.RemoveTopic{TopicID: TopicID(cmd.Word(0))})
	case "leader":
		tp := cmd.Partitions()[0]
		change := record.NewPartitionChange(TopicID(tp.Topic), tp.Partition)
		change.Leader, change.ISR = node(1), isrOf(node(1))
		if isr, ok := cmd.Arg("isr"); ok {
			change.ISR = nil
			for _, id := range isr.Vals {
				change.ISR = append(change.ISR, protocol.NodeID(cmd.Number(id)))
			}
		}
		before, _ := c.Image().Partition(tp)
		if cmd.HasArg("unclean") {
			change.UncleanElections = []record.UncleanElection{{
				LeaderEpoch: before.LeaderEpoch + 1, From: int64(cmd.Int("from", 0)), TimeMs: time.Now().UnixMilli(), MetadataOffset: c.Image().Offset(),
			}}
		}
		c.Apply(change)
	case "config":
		for _, arg := range cmd.CmdArgs[2:] {
			c.Apply(&record.Config{ResourceType: resourceTypes[cmd.Word(0)], ResourceName: strings.TrimPrefix(cmd.Word(1), "default"), Name: arg.Key, Value: &arg.Vals[0]})
		}
	case "feature":
		c.Apply(&record.FeatureLevel{Name: cmd.Word(0), Level: int16(cmd.Number(cmd.Word(1)))})
	case "fence":
		b, _ := c.Image().Broker(node(0))
		c.Apply(&record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: 1})
	case "restart":
		c.register(node(0))
	case "peer":
		c.setMode(cmd, Peer{node(0), cmd.Word(1)})
	case "replicate":
		c.replicate(cmd, cmd.Partitions()[0])
	case "log":
		c.printLog(cmd, cmd.Partitions()[0])
	case "sleep":
		time.Sleep(cmd.Duration(cmd.Word(0)))
	default:
		c.commands(cmd)
	}
}

// leaderOf returns the metadata of a partition, and its leader's replica and log.
func (c *Cluster) leaderOf(cmd Command, tp protocol.TopicPartition) (*metadata.Partition, *replica.Partition, *storage.Log) {
	p, ok := c.Image().Partition(tp)
	if !ok || c.stores[p.Leader] == nil {
		cmd.Fatalf(cmd.T, "%s has no leader with replicas", tp)
	}
	return p, c.Replica(p.Leader, tp), c.stores[p.Leader].Log(tp)
}

func (c *Cluster) replicate(cmd Command, tp protocol.TopicPartition) {
	p, leader, log := c.leaderOf(cmd, tp)
	end := log.LEO()
	for _, id := range slices.DeleteFunc(slices.Clone(p.ISR), func(id protocol.NodeID) bool { return id == p.Leader }) {
		fetched, err := leader.Fetch(replica.FetchRequest{
			Offset: end, Replica: id, ReplicaEpoch: -1, HighWatermark: replica.Never, CurrentLeaderEpoch: p.LeaderEpoch, LastFetchedEpoch: -1,
		})
		cmd.Must(err)
		if fetched.Records != nil {
			fetched.Records.Release()
		}
	}
}

func (c *Cluster) printLog(cmd Command, tp protocol.TopicPartition) {
	_, leader, log := c.leaderOf(cmd, tp)
	slice, err := log.Read(log.LogStartOffset(), 1<<20, log.LEO(), true)
	cmd.Must(err)
	defer slice.Release()
	data, err := slice.Bytes()
	cmd.Must(err)
	for len(data) > 0 {
		var b batch.Batch
		b, data, err = batch.Next(data)
		cmd.Must(err)
		cmd.Must(b.Each(func(r batch.Record) error {
			offset := b.BaseOffset() + int64(r.OffsetDelta)
			switch {
			case b.IsControl():
				c.Printf("%d: %s marker of producer %d/%d, coordinator epoch %d", offset,
					[]string{"abort", "commit"}[r.Key[3]], b.ProducerID(), b.ProducerEpoch(), int32(binary.BigEndian.Uint32(r.Value[2:])))
			case b.IsTransactional():
				c.Printf("%d: record of producer %d/%d", offset, b.ProducerID(), b.ProducerEpoch())
			default:
				c.Printf("%d: record", offset)
			}
			return nil
		}))
	}
	highWatermark, _ := leader.HighWatermark()
	c.Printf("high watermark %d, last stable offset %d", highWatermark, log.LastStableOffset(highWatermark))
}

// store has the replicas of one broker, and their logs.
type store struct {
	memlogs.Store
	replicas *replica.Manager
}
