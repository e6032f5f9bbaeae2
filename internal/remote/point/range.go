package point

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// BlockBytes is the unit in which a range is checked.
const BlockBytes = 4 << 20

// Range is a part of a data object.
type Range struct {
	Object   Object `json:"object"`
	Position int64  `json:"position,omitempty"`
	Bytes    int64  `json:"bytes"`
	// CRCs has, for each block, the CRC-32C from the start of the range to the end of the block.
	CRCs []uint32 `json:"crc32c"`
}

// CRC32C returns the checksum of the whole range.
func (r *Range) CRC32C() uint32 {
	if len(r.CRCs) == 0 {
		return 0
	}
	return r.CRCs[len(r.CRCs)-1]
}

// Extend adds bytes to the range's size and checksums.
func (r *Range) Extend(data []byte) {
	for len(data) > 0 {
		if r.Bytes%BlockBytes == 0 {
			r.CRCs = append(r.CRCs, r.CRC32C())
		}
		n := min(int64(len(data)), BlockBytes-r.Bytes%BlockBytes)
		r.CRCs[len(r.CRCs)-1] = objectstore.CRC32C(r.CRC32C(), data[:n])
		r.Bytes, data = r.Bytes+n, data[n:]
	}
}

// In reports whether a listing of objects has the range.
func (r *Range) In(sizes map[Object]int64) bool { return sizes[r.Object] >= r.Position+r.Bytes }

func (r *Range) validate() error {
	if r.Object.TimeMs() < 0 || r.Position < 0 || r.Position > math.MaxInt32 || r.Bytes <= 0 || int64(len(r.CRCs)) != (r.Bytes-1)/BlockBytes+1 {
		return fmt.Errorf("the range of %d bytes at position %d of %q is invalid", r.Bytes, r.Position, r.Object)
	}
	return nil
}

func (b Backup) put(ctx context.Context, name Object, data []byte) (Range, error) {
	r := Range{Object: name}
	r.Extend(data)
	return r, b.Store.Put(ctx, b.DataKey(name), objectstore.Bytes(data))
}

// read downloads a range with one request. After checking each block, it calls the callback with the
// bytes that earlier calls did not consume. It returns the bytes that remain at the end.
func (b Backup) read(ctx context.Context, r Range, use func(data []byte) (consumed int, _ error)) (rest []byte, _ error) {
	key := b.DataKey(r.Object)
	body, err := b.Store.Get(ctx, key, r.Position, r.Bytes)
	if err != nil {
		return nil, remote.WithKey(key, err)
	}
	defer body.Close()
	return r.readFrom(body, key, use)
}

// readFrom is read from a response that has reached the range.
func (r Range) readFrom(body io.Reader, key string, use func(data []byte) (consumed int, _ error)) (rest []byte, _ error) {
	var crc uint32
	for i, want := range r.CRCs {
		at := int64(i) * BlockBytes
		size := int(min(r.Bytes-at, BlockBytes))
		rest = slices.Grow(rest, size)[:len(rest)+size]
		block := rest[len(rest)-size:]
		err := remote.Fill(body, block)
		if err != nil && err != io.EOF {
			return nil, remote.WithKey(key, err)
		}
		if crc = objectstore.CRC32C(crc, block); err != nil || crc != want {
			return nil, invalid(key, fmt.Errorf("the %d bytes at position %d are cut short or fail their CRC", size, r.Position+at))
		}
		consumed, err := use(rest)
		if err != nil {
			return nil, err
		}
		rest = append(rest[:0], rest[consumed:]...)
	}
	return rest, nil
}

func (b Backup) readAll(ctx context.Context, r Range) ([]byte, error) {
	return b.read(ctx, r, func([]byte) (int, error) { return 0, nil })
}

// ByPosition orders the ranges of one object.
func ByPosition(a, b Range) int { return cmp.Compare(a.Position, b.Position) }

// Span returns the size of the request with which Check reads ranges.
func Span(ranges []Range) int64 {
	last := ranges[len(ranges)-1]
	return last.Position + last.Bytes - ranges[0].Position
}

// Check downloads ranges of one object with one request, and compares them with their checksums. They
// must be in the order of their positions, and not overlap. lost has the fault of each range, or nil.
func (b Backup) Check(ctx context.Context, ranges []Range) (lost []error, _ error) {
	key, at := b.DataKey(ranges[0].Object), ranges[0].Position
	body, err := b.Store.Get(ctx, key, at, Span(ranges))
	if err = remote.WithKey(key, err); remote.IsLost(err) {
		return slices.Repeat([]error{err}, len(ranges)), nil
	} else if err != nil {
		return nil, err
	}
	defer body.Close()
	for _, r := range ranges {
		// A short object shows when the range is read.
		if _, err := io.CopyN(io.Discard, body, r.Position-at); err != nil && err != io.EOF {
			return nil, remote.WithKey(key, err)
		}
		part := &io.LimitedReader{R: body, N: r.Bytes}
		_, err := r.readFrom(part, key, func(data []byte) (int, error) { return len(data), nil })
		if err != nil && !remote.IsLost(err) {
			return nil, err
		}
		lost, at = append(lost, err), r.Position+r.Bytes-part.N
	}
	return lost, nil
}
