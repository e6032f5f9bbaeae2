package api

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage/vfs"
)

func TestCheckpointComesInBoundedPages(t *testing.T) {
	var records []record.Record
	for i := range 150 {
		records = append(records, &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: fmt.Sprint(i), Name: "key", Value: new(strings.Repeat("v", 30_000))})
	}
	var file bytes.Buffer
	if _, err := snapshot.Encode(&file, 1, snapshot.Header{}, slices.Values(records)); err != nil {
		t.Fatal(err)
	}
	m := &MetadataLog{FS: vfs.OS(), Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(m.Dir, snapshot.ID{Offset: 9, Epoch: 1}.FileName()), file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	var joined []byte
	requested := &metadatapage.Request{Checkpoint: &metadatapage.Checkpoint{Offset: 9, Epoch: 1}, Offset: new(int64)}
	for {
		page, err := m.page(&server.Request{}, requested)
		if err != nil {
			t.Fatal(err)
		}
		if len(page.Batches) == 0 {
			break
		}
		count := 0
		_, err = batch.Whole(page.Batches, func(b batch.Batch) error {
			count, *requested.Offset = count+1, b.NextOffset()
			return nil
		})
		if err != nil || count > 1 && len(page.Batches) > maxMetadataPageBytes {
			t.Fatalf("a page of %d batches and %d bytes: %v", count, len(page.Batches), err)
		}
		joined = append(joined, page.Batches...)
	}
	if !bytes.Equal(joined, file.Bytes()) {
		t.Errorf("the pages have %d bytes that differ from the file's %d", len(joined), file.Len())
	}
	requested.Checkpoint.Offset = 8
	if _, err := m.page(&server.Request{}, requested); !errors.Is(err, protocol.ErrSnapshotNotFound) {
		t.Errorf("a checkpoint that does not exist: %v", err)
	}
}

func TestUnknownMetadataRecordIsNotServed(t *testing.T) {
	builder := batch.NewBuilder(batch.Options{})
	builder.Append(batch.Record{Value: []byte("\x01\x7f\x00a secret of a later version")})
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := visibleBatch(&server.Request{}, b); err == nil {
		t.Error("a record that cannot be decoded is served")
	}
}

func TestOnlyPartitionRecordsAreServedUndecoded(t *testing.T) {
	for rec, wantDecoded := range map[record.Record]bool{
		&record.Partition{}: false, record.NewPartitionChange(protocol.UUID{1}, 0): false,
		&record.Topic{}: true, &record.Config{}: true, &record.UserScramCredential{}: true,
	} {
		b := record.EncodeBatch([]record.Record{rec}, feature.Latest, 0, 1, 0)
		decoded, err := readForCheck(b, batch.Record{Value: record.AppendFrame(nil, rec, feature.Latest)})
		if err != nil || (decoded != nil) != wantDecoded {
			t.Errorf("%s: got %v, %v", record.Name(rec), decoded, err)
		}
	}
}
