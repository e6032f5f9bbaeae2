package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Bolt does not checksum its values, so each entry carries a checksum in its Extensions
// field. Nodes that do not know the checksum store and forward the field unchanged.
//
//	CRC-32C  4  of index (8), term (8), type (1) and data; big-endian

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errCorrupt = errors.New("the entry is corrupt")
)

func checksum(l *raft.Log) []byte {
	header := binary.BigEndian.AppendUint64(make([]byte, 0, 17), l.Index)
	header = append(binary.BigEndian.AppendUint64(header, l.Term), byte(l.Type))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(header, castagnoli), castagnoli, l.Data))
}

// withChecksums returns copies of the entries, each with a checksum.
func withChecksums(logs []*raft.Log) []*raft.Log {
	out := make([]*raft.Log, len(logs))
	for i, l := range logs {
		entry := *l
		if len(entry.Extensions) == 0 {
			entry.Extensions = checksum(l)
		}
		out[i] = &entry
	}
	return out
}

// verifier is Config.Verify. It may be nil.
type verifier func(data []byte) error

// check verifies the entry that is expected at index.
func (verify verifier) check(index uint64, l *raft.Log) error {
	switch {
	case l.Index != index:
		return fmt.Errorf("%w: it has index %d", errCorrupt, l.Index)
	case len(l.Extensions) > 0:
		if sum := checksum(l); !bytes.Equal(sum, l.Extensions) {
			return fmt.Errorf("%w: its checksum is %x, expected %x", errCorrupt, sum, l.Extensions)
		}
	case verify != nil && l.Type == raft.LogCommand:
		if err := verify(l.Data); err != nil {
			return fmt.Errorf("%w: %w", errCorrupt, err)
		}
	}
	return nil
}
