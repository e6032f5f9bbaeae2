package vfs

import (
	"bytes"
	"crypto/rand"
	"os"
	"testing"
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
