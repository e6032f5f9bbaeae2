package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// maxMetadataPageBytes limits what one request reads of the metadata log or of a checkpoint.
// A larger batch is sent alone.
const maxMetadataPageBytes = 1 << 20

// MetadataLog serves the broker's copy of the metadata log to clients, without its secrets.
// Package metadatapage describes the requests.
type MetadataLog struct {
	Records *storage.Log
	// Committed returns the offset after the last record that is known to be committed.
	Committed func() int64
	// FS and Dir hold the checkpoints.
	FS  vfs.FS
	Dir string
	// Log must limit repeated errors, because clients can cause them.
	Log zerolog.Logger
}

// Extend returns DescribeCluster with pages added to the responses that request one.
func (m *MetadataLog) Extend(describeCluster server.API) server.API {
	return calls.Extend(describeCluster, calls.Handle(metadatapage.Call, m.serve))
}

func (m *MetadataLog) serve(_ context.Context, req *server.Request, requested metadatapage.Request) (metadatapage.Page, error) {
	page, err := m.page(req, &requested)
	if err == nil {
		return *page, nil
	}
	if !isExpected(err) {
		m.Log.Error().Err(err).Msg("cannot read the metadata log for a client")
		err = protocol.Errorf(protocol.ErrKafkaStorageError, "the broker cannot read its metadata log; see its log for the reason")
	}
	return metadatapage.Page{}, err
}

func isExpected(err error) bool {
	switch protocol.CodeOf(err) {
	case protocol.ErrInvalidRequest, protocol.ErrClusterAuthorizationFailed, protocol.ErrOffsetOutOfRange, protocol.ErrSnapshotNotFound:
		return true
	}
	return false
}

func (m *MetadataLog) page(req *server.Request, requested *metadatapage.Request) (*metadatapage.Page, error) {
	if requested.Offset == nil {
		return m.extent()
	}
	page := &metadatapage.Page{}
	add := func(b batch.Batch) error {
		b, err := visibleBatch(req, b)
		page.Batches = append(page.Batches, b...)
		return err
	}
	if c := requested.Checkpoint; c != nil {
		return page, m.readCheckpoint(snapshot.ID{Offset: c.Offset, Epoch: protocol.ControllerEpoch(c.Epoch)}, *requested.Offset, add)
	}
	return page, m.readLog(*requested.Offset, add)
}

var errMetadataLogDenied = protocol.Errorf(protocol.ErrClusterAuthorizationFailed, "%s", metadatapage.Call.Denial())

func mayDescribe(req *server.Request, kind kmsg.ACLResourceType, name string) bool {
	return req.Authorize(kmsg.ACLOperationDescribe, kind, name) && req.Authorize(kmsg.ACLOperationDescribeConfigs, kind, name)
}

// maySee applies the ACLs of a single topic or group, which the check of the name * misses.
func maySee(req *server.Request, rec record.Record) bool {
	switch r := rec.(type) {
	case *record.Topic:
		return mayDescribe(req, kmsg.ACLResourceTypeTopic, r.Name)
	case *record.Config:
		return (r.ResourceType != metadata.ResourceTopic || mayDescribe(req, kmsg.ACLResourceTypeTopic, r.ResourceName)) &&
			(r.ResourceType != metadata.ResourceGroup || mayDescribe(req, kmsg.ACLResourceTypeGroup, r.ResourceName))
	}
	return true
}

// visibleBatch returns a batch without its secrets. A record that cannot be decoded might
// hold some, and is an error.
func visibleBatch(req *server.Request, b batch.Batch) (batch.Batch, error) {
	redacted := map[int64]record.Record{} // by offset
	err := b.Each(func(r batch.Record) error {
		offset := b.BaseOffset() + int64(r.OffsetDelta)
		rec, err := readForCheck(b, r)
		if err != nil {
			return fmt.Errorf("offset %d: %w", offset, err)
		}
		if !maySee(req, rec) {
			return errMetadataLogDenied
		}
		if hidden := metadata.Redacted(rec); hidden != rec {
			redacted[offset] = hidden
		}
		return nil
	})
	if err != nil || len(redacted) == 0 {
		return b, err
	}
	out := batch.NewBuilder(batch.Options{BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch()})
	err = b.Each(func(r batch.Record) error {
		if hidden, ok := redacted[b.BaseOffset()+int64(r.OffsetDelta)]; ok {
			r.Value = record.AppendFrame(nil, hidden, feature.Latest)
		}
		out.Append(r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out.Build()
}

var partitionFrame, partitionChangeFrame = framePrefix(new(record.Partition)), framePrefix(new(record.PartitionChange))

// framePrefix returns the bytes with which all frames of a record's type begin: the frame's version
// and the type, each in one byte.
func framePrefix(rec record.Record) []byte { return record.AppendFrame(nil, rec, feature.Latest)[:2] }

// readForCheck decodes a record for visibleBatch. It returns nil for a control record. It also does so
// for the records of partitions, which have neither names nor secrets, and are most of a large log.
func readForCheck(b batch.Batch, r batch.Record) (record.Record, error) {
	if b.IsControl() {
		_, err := record.ReadControl(r.Key, r.Value)
		return nil, err
	}
	if bytes.HasPrefix(r.Value, partitionFrame) || bytes.HasPrefix(r.Value, partitionChangeFrame) {
		return nil, nil
	}
	return record.ReadFrame(r.Value)
}

func (m *MetadataLog) extent() (*metadatapage.Page, error) {
	ids, err := snapshot.Checkpoints(m.FS, m.Dir)
	page := &metadatapage.Page{Start: m.Records.LogStartOffset(), End: m.Committed()}
	for _, id := range ids {
		page.Checkpoints = append(page.Checkpoints, metadatapage.Checkpoint{Offset: id.Offset, Epoch: int32(id.Epoch)})
	}
	return page, err
}

func (m *MetadataLog) readLog(offset int64, each func(batch.Batch) error) error {
	slice, err := m.Records.Read(offset, maxMetadataPageBytes, m.Committed(), true)
	if err != nil {
		return err
	}
	defer slice.Release()
	batches, err := slice.VerifiedBytes()
	if err != nil {
		return err
	}
	_, err = batch.Whole(batches, each)
	return err
}

func (m *MetadataLog) readCheckpoint(id snapshot.ID, offset int64, each func(batch.Batch) error) error {
	f, err := m.FS.Open(filepath.Join(m.Dir, id.FileName()))
	if errors.Is(err, fs.ErrNotExist) {
		return protocol.ErrSnapshotNotFound
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	position, err := findBatch(f, size, offset)
	if err != nil {
		return fmt.Errorf("%s: %w", id.FileName(), err)
	}
	for s := record.NewScanner(io.NewSectionReader(f, position, size-position)); ; {
		b, err := s.Next()
		if err == io.EOF || (err == nil && s.Position() > 0 && s.Position()+int64(len(b)) > maxMetadataPageBytes) {
			return nil
		}
		if err == nil {
			err = each(b)
		}
		if err != nil {
			return fmt.Errorf("%s: position %d: %w", id.FileName(), position+s.Position(), err)
		}
	}
}

// findBatch returns the position of the batch that holds an offset, or the file's size.
// Clients name offsets, because a position inside a batch could expose it unredacted.
func findBatch(f io.ReaderAt, size, offset int64) (position int64, _ error) {
	header := make(batch.Batch, batch.HeaderSize)
	for position < size {
		if n, err := f.ReadAt(header, position); n < len(header) {
			return 0, fmt.Errorf("position %d: %w", position, err)
		}
		length, err := batch.PeekSize(header)
		if err != nil || header.NextOffset() > offset {
			return position, err
		}
		position += int64(length)
	}
	return size, nil
}
