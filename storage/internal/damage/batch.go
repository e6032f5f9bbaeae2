package damage

import (
	"bufio"
	"hash/crc32"
	"io"

	"github.com/klamm/klamm/protocol/batch"
)

const (
	// crcStart is the position in a batch of the first byte that its CRC covers.
	crcStart = 21
	// sectorSize is the least that a disk writes at a time.
	sectorSize = 512
)

// MatchesCRC reports whether the bytes from start to end are a batch with a valid CRC,
// whatever its length field says.
func MatchesCRC(file io.ReaderAt, start, end int64) (bool, error) {
	header := make(batch.Batch, batch.HeaderSize)
	if end-start < batch.HeaderSize {
		return false, nil
	}
	if n, err := file.ReadAt(header, start); n < len(header) {
		return false, err
	}
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err := io.Copy(sum, io.NewSectionReader(file, start+crcStart, end-start-crcStart))
	return err == nil && sum.Sum32() == header.CRC(), err
}

// Unwritten reports whether a power loss may have kept some bytes of a batch from the disk.
// Those read as zeros: a whole sector, or the batch's end. One final zero is normal.
func Unwritten(file io.ReaderAt, start, end int64) bool {
	r, zeros := bufio.NewReader(io.NewSectionReader(file, start, end-start)), 0
	for zeros < sectorSize {
		c, err := r.ReadByte()
		if err != nil {
			return zeros > 1
		}
		zeros++
		if c != 0 {
			zeros = 0
		}
	}
	return true
}
