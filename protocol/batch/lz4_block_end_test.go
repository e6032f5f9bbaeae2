package batch

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/pierrec/lz4/v4"
)

// randomLZ4Block returns a few sequences, followed by up to nine literals or by no last sequence.
func randomLZ4Block(rng *rand.Rand) (block []byte) {
	continued := func(n int) {
		if n -= lz4LongLength; n >= 0 {
			block = append(append(block, bytes.Repeat([]byte{255}, n/255)...), byte(n%255))
		}
	}
	decoded := 0
	begin := func(literals, match int) {
		block = append(block, byte(min(literals, lz4LongLength)<<4|min(match, lz4LongLength)))
		continued(literals)
		for range literals {
			block = append(block, byte(rng.Uint32()))
		}
		decoded += literals
	}
	for range rng.IntN(4) {
		match := rng.IntN([]int{3, 20, 800}[rng.IntN(3)])
		begin(max(rng.IntN(20), 1-decoded), match)
		block = binary.LittleEndian.AppendUint16(block, uint16(1+rng.IntN(decoded)))
		continued(match)
		decoded += lz4MinMatch + match
	}
	if literals := rng.IntN(11) - 1; literals >= 0 {
		begin(literals, 0)
	}
	return block
}

// checkLZ4Shortcut reports whether the library decodes a block that ends badly.
func checkLZ4Shortcut(t *testing.T, block []byte, spare int) bool {
	var decoded [4096]byte
	n, err := lz4.UncompressBlock(block, decoded[:])
	if err != nil {
		return false
	}
	suspect, bad := lz4MayEndBadly(block, decoded[:n], spare), !lz4BlockEndsWell(block, spare)
	if bad && !suspect {
		t.Fatalf("block %x with %d spare bytes ends badly, but would not be walked", block, spare)
	}
	return bad
}

func TestLZ4ShortcutMissesNoBadEnd(t *testing.T) {
	rng, bad := rand.New(rand.NewPCG(1, 2)), 0
	for range 20_000 {
		if checkLZ4Shortcut(t, randomLZ4Block(rng), rng.IntN(5)) {
			bad++
		}
	}
	if bad < 1000 {
		t.Errorf("only %d blocks ended badly", bad)
	}
}

func FuzzLZ4Shortcut(f *testing.F) {
	rng := rand.New(rand.NewPCG(3, 4))
	for spare := range uint8(5) {
		f.Add(randomLZ4Block(rng), spare)
	}
	f.Fuzz(func(t *testing.T, block []byte, spare uint8) { checkLZ4Shortcut(t, block, int(spare)) })
}
