package batch

import (
	"encoding/hex"
	"errors"
	"testing"
)

func TestLZ4BlockThatLiblz4RefusesIsNotAppendedButStaysReadable(t *testing.T) {
	for name, frame := range map[string]string{
		"one last literal": "04224d18604082" + "0c000000" + "772400000001180001001000" + "00000000",
		"ends in a match":  "04224d18604082" + "0a000000" + "78240000000118000100" + "00000000",
	} {
		src, _ := hex.DecodeString(frame)
		if _, err := Validate(withPayload(t, CodecLZ4, src), options()); !errors.Is(err, ErrCodec) {
			t.Errorf("%s: got %v, want %v", name, err, ErrCodec)
		}
		if got, err := Decompress(CodecLZ4, nil, src, 1<<20); err != nil || len(got) != 19 {
			t.Errorf("%s: a stored batch has %d bytes, %v", name, len(got), err)
		}
	}
}
