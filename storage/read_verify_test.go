package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestVerifiedBytesReadsOnce(t *testing.T) {
	read := 0
	mem := vfs.NewMem()
	l := openTest(t, mem, "/t-0", smallOptions())
	want := record(t, "second")
	appendTest(t, l, record(t, "first"), 0)
	appendTest(t, l, want, 0)
	l = openTest(t, &interceptedFS{mem.Kill(), func(n int) { read += n }}, "/t-0", smallOptions())
	slice, err := l.Read(1, 1<<20, l.LEO(), true)
	check(t, err)
	defer slice.Release()
	read = 0
	if got, err := slice.VerifiedBytes(); err != nil || !bytes.Equal(got, want) || read != len(want) {
		t.Errorf("got %d of %d bytes by reading %d: %v", len(got), len(want), read, err)
	}
	_, err = slice.file.WriteAt([]byte("x"), l.Size()-2)
	check(t, err)
	if _, err := slice.VerifiedBytes(); !errors.Is(err, protocol.ErrCorruptMessage) {
		t.Errorf("a changed batch gave the error %v", err)
	}
}
