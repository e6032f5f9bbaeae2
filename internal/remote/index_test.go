package remote

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// No CRC covers a batch's offset, length or leader epoch.
func TestNoChangedByteOfASegmentIsUploaded(t *testing.T) {
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	for at, size := int64(0), int64(1); at < size; at++ {
		fsys := vfs.NewMem()
		l, err := storage.OpenLog(fsys, "/t-0", storage.LogOptions{Config: storage.DefaultLogConfig()})
		must(err)
		for range 3 {
			builder := batch.NewBuilder(batch.Options{})
			builder.Append(batch.Record{Timestamp: 1, Value: []byte("value")})
			b, err := builder.Build()
			must(err)
			_, err = l.AppendAsLeader(b, 3, storage.AppendOptions{})
			must(err)
		}
		size = l.Size()
		must(l.Roll())
		index := func() error {
			e, err := l.Export(0, 3)
			if err == nil {
				defer e.Release()
				_, _, err = BuildIndex(t.Context(), e)
			}
			return err
		}
		must(index())
		f, err := fsys.OpenWrite("/t-0/00000000000000000000.log")
		must(err)
		var old [1]byte
		_, readErr := f.ReadAt(old[:], at)
		_, err = f.WriteAt([]byte{old[0] ^ 1}, at)
		must(errors.Join(readErr, err, f.Close()))
		if index() == nil {
			t.Errorf("a change of byte %d of %d would be uploaded", at, size)
		}
	}
}
