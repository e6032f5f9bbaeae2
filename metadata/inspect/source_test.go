package inspect

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

func FuzzNoIndexHidesAWantedBatch(f *testing.F) {
	const from, end = 5, 10
	var log []byte
	for offset := range int64(end) {
		log = append(log, record.EncodeBatch([]record.Record{&record.NoOp{}}, feature.Latest, offset, 1, 0)...)
	}
	size := uint64(len(log) / end)
	entry := func(offset, position uint64) []byte { return binary.BigEndian.AppendUint64(nil, offset<<32|position) }
	f.Add(slices.Concat(entry(3, 3*size), entry(6, 6*size)))
	f.Add(slices.Concat(entry(3, 3*size), entry(0, 0))) // preallocated
	f.Add(entry(3, 3*size+1))
	f.Add(entry(3, 6*size))
	f.Add(entry(3, end*size))
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, index []byte) {
		path := filepath.Join(t.TempDir(), segment.FileName(0, ""))
		err := errors.Join(os.WriteFile(path+segment.LogSuffix, log, 0o600), os.WriteFile(path+segment.IndexSuffix, index, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		var read []int64
		err = readSegment(path+segment.LogSuffix, from, true, func(b batch.Batch) error {
			read = append(read, b.BaseOffset())
			return nil
		})
		if err != nil || len(read) < end-from || read[len(read)-1] != end-1 {
			t.Errorf("read the offsets %v, want at least %d to %d: %v", read, from, end-1, err)
		}
	})
}

func TestAFileSetRefusesAFallingEpoch(t *testing.T) {
	write := func(name string, content []byte) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	log := func(offset int64, epoch protocol.ControllerEpoch) string {
		content := record.EncodeBatch([]record.Record{&record.NoOp{}}, feature.Latest, offset, epoch, 0)
		return write(segment.FileName(offset, segment.LogSuffix), content)
	}
	checkpoint := func(offset int64, epoch protocol.ControllerEpoch) string {
		return write(snapshot.ID{Offset: offset, Epoch: epoch}.FileName(), nil)
	}
	read := func(paths ...string) error {
		src := FileSet(paths...)
		if _, err := src.Extent(); err != nil {
			return err
		}
		return src.ReadLog(0, func(batch.Batch) error { return nil })
	}
	for _, paths := range [][]string{
		{log(0, 5), log(1, 3)},
		{checkpoint(1, 5), log(1, 3)},
		{log(0, 5), checkpoint(1, 3)},
		{checkpoint(1, 5), checkpoint(2, 3)},
	} {
		if err := read(paths...); err == nil || !strings.Contains(err.Error(), "the epoch falls from 5 to 3") {
			t.Errorf("%q: %v", paths, err)
		}
	}
	if err := read(checkpoint(0, 0), log(0, 3), checkpoint(1, 3), log(1, 5), checkpoint(2, 5), log(2, 5)); err != nil {
		t.Errorf("the files of one log: %v", err)
	}
}
