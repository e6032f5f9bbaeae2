//go:build race

package reuse

import (
	"bytes"
	"testing"
)

func TestOverwriteFillsExactlyTheSlice(t *testing.T) {
	for n := range 20 {
		b := make([]byte, n+1)
		Overwrite(b[:n])
		if want := append(bytes.Repeat([]byte{Filler}, n), 0); !bytes.Equal(b, want) {
			t.Errorf("%d bytes are not overwritten exactly", n)
		}
	}
}

func TestPoolOverwritesSlicesAndArrays(t *testing.T) {
	var slices Pool
	if got := slices.Get(); got != nil {
		t.Errorf("an empty pool without New returned %v", got)
	}
	arrays := Pool{New: func() any { return new([3]byte) }}
	slice, array := []byte{1, 2, 3}, arrays.Get().(*[3]byte)
	slices.Put(&slice)
	arrays.Put(array)
	if want := bytes.Repeat([]byte{Filler}, 3); !bytes.Equal(slice, want) || !bytes.Equal(array[:], want) {
		t.Errorf("got %x and %x, want %x", slice, array, want)
	}
}
