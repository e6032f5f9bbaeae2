package vfs

import (
	"bytes"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDirectReadsNeedNoAlignment(t *testing.T) {
	data := make([]byte, 2*directBytes+123)
	rand.Read(data)
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write(data); err != nil {
		t.Fatal(err)
	}
	direct, release := ReadDirect(file)
	defer release()
	for _, off := range []int{0, 1, directAlignment, directBytes - 1, len(data) - 1, len(data), len(data) + 1} {
		for _, size := range []int{1, directAlignment + 1, len(data)} {
			got, want := make([]byte, size), make([]byte, size)
			n, err := direct.ReadAt(got, int64(off))
			if wantN, wantErr := bytes.NewReader(data).ReadAt(want, int64(off)); n != wantN || err != wantErr || !bytes.Equal(got, want) {
				t.Errorf("%d bytes at %d: got %d, %v", size, off, n, err)
			}
		}
	}
}

// The scrubber reads a growing segment both ways through one descriptor.
func TestDirectReadsLeaveTheDescriptorAsItWas(t *testing.T) {
	path := filepath.Join(t.TempDir(), "segment")
	if err := os.WriteFile(path, []byte("unaligned"), 0o644); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(path, os.O_RDONLY|noAccessTime, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	flags := func() int {
		flags, err := unix.FcntlInt(file.Fd(), unix.F_GETFL, 0)
		if err != nil {
			t.Fatal(err)
		}
		return flags
	}
	before := flags()
	direct, release := ReadDirect(file)
	defer release()
	for i, reader := range []io.ReaderAt{file, direct, file, direct} {
		got := make([]byte, len("align"))
		if _, err := reader.ReadAt(got, 2); err != nil || string(got) != "align" {
			t.Errorf("read %d: got %q, %v", i, got, err)
		}
		// Unlike ext4, some file systems accept unaligned direct reads.
		if after := flags(); after != before {
			t.Errorf("read %d has changed the descriptor's flags from %#x to %#x", i, before, after)
		}
	}
}
