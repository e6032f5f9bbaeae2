// Package objectstore is what tiered storage needs from a bucket: an atomic PUT, a ranged GET, and
// a LIST that is ordered and shows every completed PUT. Its subpackages implement that.
package objectstore

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"time"
)

// Store holds objects under keys whose elements are separated by slashes. It is safe for concurrent
// use. It fails a request that makes no progress, and a broker's store does not retry. A Put or
// Delete that has failed may still take effect, also later.
type Store interface {
	// Put stores the whole body durably, or nothing. It fails if the bytes do not match the CRC.
	Put(ctx context.Context, key string, body Body) error
	// Get reads length bytes from a position, or all of them with ToEnd. It reads fewer only if the
	// object ends earlier. The caller closes the result.
	Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error)
	// List returns objects in the byte order of their keys.
	List(ctx context.Context, q Query) ([]Object, error)
	// Delete succeeds if the object does not exist.
	Delete(ctx context.Context, key string) error
}

// WriteChecker is a Store that can refuse writes although it can be listed.
type WriteChecker interface {
	// CheckWrite writes and removes an object that no listing shows.
	CheckWrite(ctx context.Context) error
}

// Expirer is a Store that can have lifecycle rules.
type Expirer interface {
	// Expiry returns the store's latest announcement that still holds, or nil. It makes no request.
	Expiry() *Expiry
}

// Expiry is a store's announcement that a lifecycle rule will delete an object.
type Expiry struct {
	Key, Rule string
	At        time.Time
}

// ToEnd is the length with which Get reads the rest of an object.
const ToEnd = -1

var (
	// ErrNotFound means that the bucket exists and lacks the key.
	ErrNotFound = errors.New("the object does not exist")
	// ErrArchived means that the object exists, but is in a storage class from which it cannot be read.
	ErrArchived = errors.New("the object is archived")
	// ErrSlowDown means that the store asks for fewer requests.
	ErrSlowDown = errors.New("the store is overloaded")
)

// Body is the content of an object.
type Body struct {
	io.ReaderAt
	Size   int64
	CRC32C uint32
}

// Bytes returns a body in memory.
func Bytes(data []byte) Body { return Body{bytes.NewReader(data), int64(len(data)), CRC32C(0, data)} }

// CRC32C extends a checksum, which starts at 0.
func CRC32C(crc uint32, data []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), data)
}

var zeros [16 << 10]byte

// JoinCRC32C returns the checksum of two consecutive ranges, given theirs and the size of the second.
func JoinCRC32C(first, second uint32, size int64) uint32 {
	// A CRC is linear, so the first range contributes what remains of it after that many zeros.
	for ; size > 0 && first != 0; size -= int64(len(zeros)) {
		first = ^CRC32C(^first, zeros[:min(size, int64(len(zeros)))])
	}
	return first ^ second
}

// Query selects the keys that begin with Prefix, which need not end in a slash.
type Query struct {
	Prefix string
	// Limit is the most results, or 0 for all.
	Limit int
	// Folders cuts each key after the first slash that follows the prefix, and lists it once.
	Folders bool
}

// Object is a result of List. A folder has only a key.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time
	// Archived is set if the object's storage class refuses a Get. It stays set while the store
	// holds a temporary copy, which can be read.
	Archived bool
}
