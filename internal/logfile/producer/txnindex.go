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

// StableOffset returns the offset below which no later entry starts. A follower can have
// recorded a last stable offset beyond the marker.
func (t AbortedTxn) StableOffset() int64 { return min(t.LastStableOffset, t.LastOffset+1) }

// TxnEntrySize is the size of an encoded AbortedTxn.
const TxnEntrySize = 34

// AppendAborted encodes entries of a transaction index.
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

// ParseAborted decodes entries of a transaction index.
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

// ParseAbortedIn is ParseAborted for the segment from base to end (exclusive). It also
// rejects entries that cannot belong to it, such as zeros.
func ParseAbortedIn(data []byte, base, end int64) ([]AbortedTxn, error) {
	txns, err := ParseAborted(data)
	for _, t := range txns {
		if t.FirstOffset < 0 || t.FirstOffset >= t.LastOffset || t.LastOffset < base || t.LastOffset >= end {
			return nil, fmt.Errorf("a transaction from offset %d to %d cannot end in this segment", t.FirstOffset, t.LastOffset)
		}
	}
	return txns, err
}
