package replica

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// hosted is a node with the partition t-0, whose replicas are on brokers 1 and 2. At first, broker 1 leads
// it and is alone in the ISR.
type hosted struct {
	*node
	topic TopicConfig
	// epoch is the broker epoch. Each start increments it.
	epoch protocol.BrokerEpoch
	boot  string
}

func newHosted(t *testing.T, options ...func(*hosted, *Config)) *hosted {
	h := &hosted{topic: TopicConfig{Log: storage.DefaultLogConfig(), MinInSyncReplicas: 1}, boot: "first"}
	// The timestamps of the tests are years apart, which must not roll or delete segments.
	h.topic.Log.SegmentMs, h.topic.Log.RetentionMs = math.MaxInt64, -1
	h.node = newNodeWith(t, func(cfg *Config) {
		h.epoch++
		cfg.BootID = h.boot
		cfg.TopicConfig = func(*metadata.Image, string) TopicConfig { return h.topic }
		cfg.ISR.Epoch = func() protocol.BrokerEpoch { return h.epoch }
		for _, option := range options {
			option(h, cfg)
		}
	})
	h.apply(&record.RegisterBroker{BrokerID: 1, LogDirs: []protocol.UUID{h.store.Dirs()[0].ID()}})
	h.apply(topicRecords("t", 1, 1)...)
	return h
}

func (h *hosted) p() *Partition {
	p, _ := h.manager.Partition(firstTopic, 0)
	return p
}

func (h *hosted) log() *storage.Log { return h.p().TierState().Log }

func (h *hosted) mem() *vfs.Mem { return h.fs.(*vfs.Mem) }

// reconfigure changes the topic's configuration through the metadata.
func (h *hosted) reconfigure(edit func(*TopicConfig)) {
	edit(&h.topic)
	h.apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "edited", Value: new(fmt.Sprint(h.image.Offset()))})
}

// elect begins a leader epoch.
func (h *hosted) elect(leader protocol.NodeID, isr ...protocol.NodeID) {
	h.change(func(c *record.PartitionChange) { c.Leader, c.ISR = leader, isr })
}

func (h *hosted) setISR(isr ...protocol.NodeID) {
	h.change(func(c *record.PartitionChange) { c.ISR = isr })
}

// write appends each batch as a client does.
func (h *hosted) write(batches ...[]byte) {
	h.t.Helper()
	for _, b := range batches {
		_, err := h.p().AppendAsLeader(b, true, storage.AppendOptions{Verified: true})
		noError(h.t, err)
	}
}

func (h *hosted) endTransaction(producerID int64, commit bool) {
	h.t.Helper()
	_, err := h.p().AppendAsLeader(marker(producerID, commit), true, storage.AppendOptions{Coordinator: true})
	noError(h.t, err)
}

// consumerFetch returns a consumer's fetch at an offset.
func consumerFetch(offset int64) FetchRequest {
	return FetchRequest{Offset: offset, MaxBytes: 1 << 20, Replica: protocol.NoNode, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
}

// followerFetch returns broker 2's fetch at an offset.
func followerFetch(offset int64) FetchRequest {
	req := consumerFetch(offset)
	req.Replica, req.ReplicaEpoch = 2, -1
	return req
}

// fetch returns the result of a fetch, and the offsets of its batches.
func (h *hosted) fetch(req FetchRequest) (Fetched, string) {
	h.t.Helper()
	fetched, err := h.p().Fetch(req)
	noError(h.t, err)
	return fetched, offsetsIn(h.t, fetched.Records)
}

func (h *hosted) wantFetch(req FetchRequest, want string) Fetched {
	h.t.Helper()
	fetched, got := h.fetch(req)
	wantEqual(h.t, fmt.Sprint("the batches from offset ", req.Offset), got, want)
	return fetched
}

func (h *hosted) wantFetchError(req FetchRequest, want error) {
	h.t.Helper()
	_, err := h.p().Fetch(req)
	wantError(h.t, fmt.Sprint("a fetch at offset ", req.Offset), err, want)
}

// segmentFile returns the path of the segment that begins at an offset.
func segmentFile(base int64) string { return fmt.Sprintf("/data/t-0/%020d.log", base) }

// corrupt changes the last byte of the batch at an offset. All batches of the log must have one record from timed.
func (h *hosted) corrupt(offset int64) {
	h.t.Helper()
	file, err := h.fs.OpenWrite(segmentFile(0))
	noError(h.t, err)
	_, err = file.WriteAt([]byte{0xff}, (offset+1)*int64(len(timed(0)))-1)
	noError(h.t, errors.Join(err, file.Close()))
}

// runStore runs the store's background work, which inspects damage, until the test's bubble ends.
func (h *hosted) runStore() { go h.store.Run(h.t.Context(), h.manager.HighWatermarks) }

// damage corrupts a batch, and waits until the log lists that. It needs runStore.
func (h *hosted) damage(offset int64) {
	h.t.Helper()
	h.corrupt(offset)
	slice, err := h.log().Read(offset, 1, offset+1, true)
	noError(h.t, err)
	defer slice.Release()
	wantError(h.t, "the verification of the damaged batch", slice.Verify(), protocol.ErrCorruptMessage)
	time.Sleep(time.Minute) // in the bubble; the inspections of one segment are spaced
	synctest.Wait()
}

// offsetsIn releases a slice, and returns the first and the last offset of each of its batches.
func offsetsIn(t *testing.T, slice *storage.Slice) string {
	t.Helper()
	if slice == nil {
		return ""
	}
	defer slice.Release()
	data, err := slice.Bytes()
	noError(t, err)
	var offsets []string
	for len(data) > 0 {
		var b batch.Batch
		b, data, err = batch.Next(data)
		noError(t, err)
		offsets = append(offsets, fmt.Sprintf("%d-%d", b.BaseOffset(), b.LastOffset()))
	}
	return strings.Join(offsets, " ")
}

// buildBatch returns a batch with one record for each timestamp.
func buildBatch(opts batch.Options, timestampsMs ...int64) []byte {
	b := batch.NewBuilder(opts)
	for _, ms := range timestampsMs {
		b.Append(batch.Record{Timestamp: ms, Value: []byte("v")})
	}
	built, err := b.Build()
	if err != nil {
		panic(err)
	}
	return bytes.Clone(built)
}

func timed(timestampsMs ...int64) []byte { return buildBatch(batch.Options{}, timestampsMs...) }

// placed returns a batch of one record that already has its offset and its leader epoch.
func placed(offset int64, epoch protocol.LeaderEpoch) []byte {
	return buildBatch(batch.Options{BaseOffset: offset, LeaderEpoch: int32(epoch)}, 1)
}

// transactional returns the first batch of a producer's transaction, with one record.
func transactional(producerID int64) []byte {
	return buildBatch(batch.Options{Producer: &batch.Producer{ID: producerID}, Transactional: true}, time.Now().UnixMilli())
}

func marker(producerID int64, commit bool) []byte {
	built, err := txnmarker.Marker{ProducerID: producerID, Commit: commit}.Batch(time.Now(), false)
	if err != nil {
		panic(err)
	}
	return built
}

// isWoken reports whether a parked waiter has been signalled.
func isWoken(w *Waiter) bool { return len(w.wake) > 0 }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s returned %v, want %v", what, got, want)
	}
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
