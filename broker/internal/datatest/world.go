// Package datatest gives the tests of the request handlers a broker's data path without a network.
package datatest

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/memlogs"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
)

// World holds the replicas of broker 1 on an in-memory file system. Broker 2 is registered.
type World struct {
	T       testing.TB
	Manager *replica.Manager
	// Configs holds the topics' configurations. Topic adds the default for a topic without one.
	Configs map[string]replica.TopicConfig
	// Store holds the logs.
	Store *memlogs.Store
	// OnCatchUp, if set, implements CatchUp.
	OnCatchUp func(context.Context) error

	image atomic.Pointer[metadata.Image]
}

// New returns a world without topics.
func New(t testing.TB) *World {
	w := &World{T: t, Configs: map[string]replica.TopicConfig{}, Store: new(memlogs.Store)}
	w.image.Store(metadata.Empty())
	w.Manager = replica.NewManager(replica.Config{
		Node: 1, Store: w.Store,
		TopicConfig: func(_ *metadata.Image, topic string) replica.TopicConfig { return w.Configs[topic] },
	}, w.Log())
	w.Apply(&record.RegisterBroker{
		BrokerID: 2, BrokerEpoch: 1,
		Endpoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "two", Port: 9092}},
	})
	return w
}

// Log returns a logger for the test's output.
func (w *World) Log() zerolog.Logger { return zerolog.New(zerolog.NewTestWriter(w.T)) }

// Image returns the newest image.
func (w *World) Image() *metadata.Image { return w.image.Load() }

// CatchUp calls OnCatchUp.
func (w *World) CatchUp(ctx context.Context) error {
	if w.OnCatchUp == nil {
		return nil
	}
	return w.OnCatchUp(ctx)
}

// Apply replays records and applies them to the replicas.
func (w *World) Apply(records ...record.Record) {
	w.T.Helper()
	delta := imagetest.Delta(w.T, w.Image(), records...)
	img := delta.Apply(w.Image().Offset()+int64(len(records)), 1, 0)
	w.image.Store(img)
	w.Manager.Apply(delta, img)
}

// TopicID derives a topic ID from a name and a generation.
func TopicID(name string, generation byte) protocol.UUID {
	id := protocol.UUID{15: generation}
	copy(id[:14], name)
	return id
}

// Topic creates a topic of one generation, led by broker 1 with epoch 0.
func (w *World) Topic(name string, generation byte, partitions int, replicas ...protocol.NodeID) protocol.UUID {
	w.T.Helper()
	if _, ok := w.Configs[name]; !ok {
		w.Configs[name] = TopicConfig()
	}
	if len(replicas) == 0 {
		replicas = []protocol.NodeID{1}
	}
	id := TopicID(name, generation)
	records := []record.Record{&record.Topic{Name: name, TopicID: id}}
	for i := range partitions {
		records = append(records, &record.Partition{
			TopicID: id, PartitionID: int32(i), Replicas: replicas, ISR: replicas, Leader: 1,
		})
	}
	w.Apply(records...)
	return id
}

// Lead changes the leader of partition 0.
func (w *World) Lead(id protocol.UUID, leader protocol.NodeID) {
	w.T.Helper()
	w.Apply(&record.PartitionChange{TopicID: id, Leader: leader, LeaderRecovery: record.RecoveryUnchanged})
}

// Partition returns partition 0 of a topic.
func (w *World) Partition(id protocol.UUID) *replica.Partition {
	w.T.Helper()
	p, ok := w.Manager.Partition(id, 0)
	if !ok {
		w.T.Fatalf("no partition of %s", id)
	}
	return p
}

// TopicConfig returns Kafka's defaults.
func TopicConfig() replica.TopicConfig {
	return replica.TopicConfig{
		Log: storage.DefaultLogConfig(), MinInSyncReplicas: 1, MaxMessageBytes: 1048588,
		TimestampBeforeMs: 1<<63 - 1, TimestampAfterMs: time.Hour.Milliseconds(),
	}
}

// Request wraps a body as the server does. It encodes and decodes the body, so that its byte
// fields share one buffer.
func (w *World) Request(body kmsg.Request) *server.Request {
	w.T.Helper()
	frame := body.AppendTo(nil)
	decoded := kmsg.RequestForKey(body.Key())
	decoded.SetVersion(body.GetVersion())
	if err := decoded.ReadFrom(frame); err != nil {
		w.T.Fatal(err)
	}
	return &server.Request{
		Key: body.Key(), Version: body.GetVersion(), Body: decoded, Received: time.Now(),
		Conn: &server.Conn{Listener: "PLAINTEXT"},
	}
}

// Complete waits until a handler has its response.
func Complete(ctx context.Context, a server.Answer) server.Answer {
	for a.Wait != nil {
		a = a.Wait(ctx)
	}
	return a
}

// DecodeResponse decodes a complete response as a client does.
func DecodeResponse(body kmsg.Request, a server.Answer) (kmsg.Response, error) {
	var wire []byte
	switch {
	case a.Response != nil:
		a.Response.SetVersion(body.GetVersion())
		wire = a.Response.AppendTo(nil)
	case a.Parts != nil:
		wire = JoinParts(a.Parts)
	default:
		return nil, fmt.Errorf("no response: none %v, close %v", a.None, a.Close)
	}
	resp := body.ResponseKind()
	resp.SetVersion(body.GetVersion())
	return resp, resp.ReadFrom(wire)
}

// PlainBatch returns an uncompressed batch without a producer ID.
func PlainBatch(records int) []byte { return BuiltBatch(records, batch.Options{}) }

// BuiltBatch returns a batch with the given options.
func BuiltBatch(records int, opts batch.Options) []byte {
	b := batch.NewBuilder(opts)
	now := time.Now().UnixMilli() // once, so that equal batches have equal sizes
	for i := range records {
		b.Append(batch.Record{Key: []byte("key"), Value: []byte("value"), Timestamp: now + int64(i)})
	}
	built, err := b.Build()
	if err != nil {
		panic(err)
	}
	return bytes.Clone(built)
}

// FetchRequest returns a consumer's fetch of partition 0 of a topic.
func FetchRequest(version int16, topic string, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.MinBytes = version, 1<<20, 1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = topic, TopicID(topic, 1)
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// FollowerFetch returns broker 2's fetch of partition 0 of the topics.
func FollowerFetch(topics ...string) *kmsg.FetchRequest {
	req := FetchRequest(15, topics[0], 0)
	req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = -1, 2, 1
	req.MaxWaitMillis, req.MinBytes = 500, 1
	for _, name := range topics[1:] {
		req.Topics = append(req.Topics, FetchRequest(15, name, 0).Topics...)
	}
	return req
}

// JoinParts returns the bytes of a response, and releases its regions.
func JoinParts(parts []server.Part) []byte {
	var out []byte
	for _, p := range parts {
		if p.Region == nil {
			out = append(out, p.Bytes...)
			continue
		}
		at := len(out)
		out = append(out, make([]byte, p.Region.Size())...)
		if _, err := p.Region.ReadAt(out[at:], 0); err != nil {
			panic(err)
		}
		p.Region.Release()
	}
	return out
}

// DeletableTopic creates a topic whose records may be deleted.
func (w *World) DeletableTopic(name string, replicas ...protocol.NodeID) protocol.UUID {
	cfg := TopicConfig()
	cfg.Deletes = true
	w.Configs[name] = cfg
	return w.Topic(name, 1, 1, replicas...)
}

// Call passes a request to a handler, and returns the response as a client decodes it.
func (w *World) Call(handle server.Handler, body kmsg.Request) kmsg.Response {
	w.T.Helper()
	resp, err := DecodeResponse(body, Complete(w.T.Context(), handle(w.T.Context(), w.Request(body))))
	if err != nil {
		w.T.Fatal(err)
	}
	return resp
}

// Append appends a batch to partition 0 of a topic.
func (w *World) Append(topic string, records int) {
	w.T.Helper()
	w.AppendTo(topic, 0, records)
}

// AppendTo appends a batch to a partition.
func (w *World) AppendTo(topic string, partition int32, records int) {
	w.T.Helper()
	t, _ := w.Image().Topic(topic)
	p, _ := w.Manager.Partition(t.ID, partition)
	if _, err := p.AppendAsLeader(PlainBatch(records), false, storage.AppendOptions{}); err != nil {
		w.T.Fatal(err)
	}
}
