package buckettest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Records are written as text. Spaces separate batches, and commas the records of one batch. A record
// is VALUE, KEY=VALUE, or KEY= for a tombstone. A record that is read begins with its offset, as in "7:k=v".

// Write appends batches without a producer, and waits until they are committed.
func (t *Topic) Write(batches string) {
	t.c.T.Helper()
	t.WriteUncommitted(batches)
	t.awaitCommit()
}

// WriteUncommitted appends batches without a producer, and lets no time pass.
func (t *Topic) WriteUncommitted(batches string) {
	t.c.T.Helper()
	for text := range strings.FieldsSeq(batches) {
		t.append(t.build(text, batch.Options{}), storage.AppendOptions{})
	}
}

func (t *Topic) build(text string, opts batch.Options) []byte {
	builder := batch.NewBuilder(opts)
	for text := range strings.SplitSeq(text, ",") {
		r := batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(text)}
		if key, value, hasKey := strings.Cut(text, "="); hasKey && value == "" {
			r.Key, r.Value = []byte(key), nil
		} else if hasKey {
			r.Key, r.Value = []byte(key), []byte(value)
		}
		builder.Append(r)
	}
	built, err := builder.Build()
	t.c.Must(err)
	return bytes.Clone(built)
}

func (t *Topic) append(b []byte, opts storage.AppendOptions) {
	t.c.T.Helper()
	_, err := t.Leader().AppendAsLeader(b, false, opts)
	t.c.Must(err)
}

func (t *Topic) awaitCommit() {
	t.c.T.Helper()
	t.c.Await("the commit of a write", func() bool {
		st := t.Leader().TierState()
		return st.HighWatermark == st.Log.LEO()
	})
}

// Producer writes to a topic with a producer ID. It does not use a transaction coordinator.
type Producer struct {
	batch.Producer
	Transactional bool

	t *Topic
}

// Producer returns a transactional producer in epoch 0.
func (t *Topic) Producer(id int64) *Producer {
	return &Producer{Producer: batch.Producer{ID: id}, Transactional: true, t: t}
}

// Write appends batches, and waits until they are committed.
func (p *Producer) Write(batches string) {
	p.t.c.T.Helper()
	for text := range strings.FieldsSeq(batches) {
		b := p.t.build(text, batch.Options{Producer: &p.Producer, Transactional: p.Transactional})
		p.t.append(b, storage.AppendOptions{Verified: true})
		p.BaseSequence += batch.Batch(b).RecordCount()
	}
	p.t.awaitCommit()
}

// Commit appends a commit marker.
func (p *Producer) Commit() { p.end(true) }

// Abort appends an abort marker.
func (p *Producer) Abort() { p.end(false) }

func (p *Producer) end(commit bool) {
	marker, err := txnmarker.Marker{ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: commit}.Batch(time.Now(), false)
	p.t.c.Must(err)
	p.t.append(marker, storage.AppendOptions{Coordinator: true})
	p.t.awaitCommit()
}

// Expect fails the test unless a read_committed consumer gets these records.
func (t *Topic) Expect(want string) {
	t.c.T.Helper()
	if got, err := t.Read(); err != nil || got != want {
		t.c.T.Errorf("%s has %q with the error %v, want %q", t.Name, got, err, want)
	}
}

// Read returns what a read_committed consumer gets from the leader, up to the first error.
func (t *Topic) Read() (_ string, err error) {
	t.c.T.Helper()
	var records []string
	offset := t.Leader().LogStartOffset()
	t.c.Await("the end of a read", func() bool {
		for {
			var got replica.Fetched
			got, err = t.Leader().Fetch(replica.FetchRequest{
				Offset: offset, MaxBytes: 1 << 20, MinOneBatch: true, ReadCommitted: true, Replica: protocol.NoNode, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1,
			})
			if err != nil || got.Records == nil {
				return err != nil || offset >= got.LastStableOffset // otherwise a download is running
			}
			next := got.Records.NextOffset()
			records, offset = append(records, t.committedRecords(got, offset)...), next
		}
	})
	return strings.Join(records, " "), err
}

// committedRecords decodes a fetch from an offset on, and skips the aborted transactions as a consumer does.
func (t *Topic) committedRecords(got replica.Fetched, from int64) (records []string) {
	aborted := slices.Clone(got.AbortedTransactions())
	rest, err := bytesOf(got)
	t.c.Must(err)
	for len(rest) > 0 {
		var b batch.Batch
		b, rest, err = batch.Next(rest)
		t.c.Must(err)
		t.c.Must(b.CheckCRC())
		covers := func(a storage.AbortedTransaction) bool {
			return a.ProducerID == b.ProducerID() && a.FirstOffset <= b.LastOffset()
		}
		switch {
		case b.IsControl():
			aborted = slices.DeleteFunc(aborted, covers)
		case !b.IsTransactional() || !slices.ContainsFunc(aborted, covers):
			records = append(records, t.format(b, from)...)
		}
	}
	return records
}

// format returns the records of a batch from an offset on.
func (t *Topic) format(b batch.Batch, from int64) (records []string) {
	t.c.Must(b.Each(func(r batch.Record) error {
		switch offset := b.BaseOffset() + int64(r.OffsetDelta); {
		case offset < from:
		case r.Key != nil:
			records = append(records, fmt.Sprintf("%d:%s=%s", offset, r.Key, r.Value))
		default:
			records = append(records, fmt.Sprintf("%d:%s", offset, r.Value))
		}
		return nil
	}))
	return records
}

// bytesOf copies the batches of a fetch, and releases them.
func bytesOf(got replica.Fetched) ([]byte, error) {
	if got.Records == nil {
		return nil, nil
	}
	defer got.Records.Release()
	data, err := got.Records.Bytes()
	return bytes.Clone(data), err
}

// Compact lets the leader's cleaner run for a few seconds, within the limit that the backup sets.
// It may remove expired tombstones without asking the other replicas.
func (t *Topic) Compact() {
	t.c.T.Helper()
	b := t.leadingBroker()
	cleaner := storage.NewCleaner(b.Logs, storage.CleanerConfig{
		Threads: 1, MapBytes: 64 << 10, LoadFactor: 0.9, BufferBytes: 64 << 10, BytesPerSecond: 1 << 30, Backoff: time.Second,
	}, b.Backup.CleanerLimit)
	for range 3 { // the first pass only gives the tombstones their deadline
		t.LogOn(b).PermitRemoval(t.LogOn(b).LEO(), time.Now())
		ctx, cancel := context.WithTimeout(t.c.T.Context(), time.Second)
		t.c.Must(cleaner.Run(ctx))
		cancel()
	}
}
