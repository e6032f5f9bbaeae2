package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/klamm/klamm/protocol"
)

// A checked file is klamm's copy of an offset checkpoint in which a changed digit would delete records
// or bring them back: sidefile.LogStarts or sidefile.CleanerOffsets. It has the text of an offset
// checkpoint, and then a line with the CRC-32 of that text, as eight hexadecimal digits. A partition
// without an entry has the offset 0. A log start offset has a minus sign if it was taken from Kafka's
// files, and no leader has confirmed it yet.

const checksumBytes = 9

// AppendChecked encodes an offset checkpoint with its checksum.
func AppendChecked(dst []byte, offsets map[protocol.TopicPartition]int64) []byte {
	at := len(dst)
	dst = AppendOffsets(dst, offsets)
	return appendChecksum(dst, dst[at:])
}

func appendChecksum(dst, text []byte) []byte {
	return fmt.Appendf(dst, "%08x\n", crc32.ChecksumIEEE(text))
}

// ParseChecked decodes what AppendChecked has encoded.
func ParseChecked(data []byte) (map[protocol.TopicPartition]int64, error) {
	end := len(data) - checksumBytes
	if end <= 0 || !bytes.Equal(data[end:], appendChecksum(nil, data[:end])) {
		return nil, errors.New("the checksum does not match")
	}
	return parseOffsets(data[:end], -math.MaxInt64)
}
