package checkpoint

import (
	"maps"
	"testing"

	"github.com/klamm/klamm/protocol"
)

// checkedFile is a stored format, which every later release must read.
const checkedFile = "0\n1\nt 0 110\neffd8aa6\n"

func TestCheckedFileRefusesEveryFlippedBit(t *testing.T) {
	offsets := map[protocol.TopicPartition]int64{{Topic: "t"}: 110}
	data := AppendChecked(nil, offsets)
	if got, err := ParseChecked(data); string(data) != checkedFile || err != nil || !maps.Equal(got, offsets) {
		t.Fatalf("%q is read as %v, %v", data, got, err)
	}
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		if got, err := ParseChecked(data); err == nil {
			t.Errorf("%q is read as %v", data, got)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

func FuzzChecked(f *testing.F) {
	f.Add([]byte(checkedFile))
	f.Fuzz(func(t *testing.T, data []byte) {
		offsets, err := ParseChecked(data)
		if err != nil {
			return
		}
		if again, err := ParseChecked(AppendChecked(nil, offsets)); err != nil || !maps.Equal(again, offsets) {
			t.Fatalf("%v is read back as %v, %v", offsets, again, err)
		}
	})
}
