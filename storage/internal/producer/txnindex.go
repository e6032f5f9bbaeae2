package producer

import (
	"encoding/binary"
	"fmt"
)

// AbortedTxn is one entry of N.txnindex: a transaction whose abort marker
// stands in segment N. A read_committed consumer must leave out the producer's
// records between first and last offset.
//
// Layout, big-endian, 34 bytes:
//
//	 0 version             int16  0
//	 2 producer id         int64
//	10 first offset        int64
//	18 last offset         int64  of the marker
//	26 last stable offset  int64  when the marker was appended
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64
	LastOffset       int64
	LastStableOffset int64
}

const TxnEntrySize = 34

func AppendAborted(dst []byte, txns []AbortedTxn) []byte {
	be := binary.BigEndian
	for _, t := range txns {
		dst = be.AppendUint16(dst, 0)
		dst = be.AppendUint64(dst, uint64(t.ProducerID))
		dst = be.AppendUint64(dst, uint64(t.FirstOffset))
		dst = be.AppendUint64(dst, uint64(t.LastOffset))
		dst = be.AppendUint64(dst, uint64(t.LastStableOffset))
	}
	return dst
}

func ParseAborted(data []byte) ([]AbortedTxn, error) {
	if len(data)%TxnEntrySize != 0 {
		return nil, fmt.Errorf("size %d is not a multiple of the entry size %d", len(data), TxnEntrySize)
	}
	be := binary.BigEndian
	var txns []AbortedTxn
	for at := 0; at < len(data); at += TxnEntrySize {
		e := data[at:]
		if version := be.Uint16(e); version != 0 {
			return nil, fmt.Errorf("byte %d: version %d is unknown, want 0", at, version)
		}
		t := AbortedTxn{
			ProducerID: int64(be.Uint64(e[2:])), FirstOffset: int64(be.Uint64(e[10:])),
			LastOffset: int64(be.Uint64(e[18:])), LastStableOffset: int64(be.Uint64(e[26:])),
		}
		if n := len(txns); n > 0 && txns[n-1].LastOffset >= t.LastOffset {
			return nil, fmt.Errorf("byte %d: marker offset %d is not above %d", at, t.LastOffset, txns[n-1].LastOffset)
		}
		txns = append(txns, t)
	}
	return txns, nil
}
