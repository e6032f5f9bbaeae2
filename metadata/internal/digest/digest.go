// Package digest hashes the records of an image, whether they come from the image or from its snapshot.
package digest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Hash is the digest of the records so far.
type Hash struct {
	sum   hash.Hash
	frame []byte
	// partition is reused for the canonical form, because most records are partitions.
	partition record.Partition
}

// New returns the hash of no records.
func New() *Hash { return &Hash{sum: sha256.New()} }

// Add hashes the next record, and does not modify it.
func (h *Hash) Add(rec record.Record) {
	h.frame = record.AppendFrame(h.frame[:0], h.canonical(rec), feature.Latest)
	h.sum.Write(h.frame) // a hash never returns an error
}

// Sum returns the digest in hexadecimal.
func (h *Hash) Sum() string { return hex.EncodeToString(h.sum.Sum(nil)[:16]) }

// canonical removes what may differ between equal states. Kafka holds the lists of a registration
// as sets, so its snapshots have another order than its log. They also lack the derived fields of
// a partition.
func (h *Hash) canonical(rec record.Record) record.Record {
	switch r := rec.(type) {
	case *record.Partition:
		p := &h.partition
		*p = *r
		p.UncleanEpoch, p.FormerISR, p.UncleanElections = 0, nil, nil
		if len(p.Directories) == 0 {
			p.Directories = make([]protocol.UUID, len(p.Replicas)) // as replay does for a record from before KIP-858
		}
		return p
	case *record.RegisterBroker:
		b := *r
		b.ServedEpoch = 0
		b.Endpoints, b.Features = sorted(b.Endpoints, compareEndpoints), sorted(b.Features, compareFeatures)
		b.LogDirs, b.CordonedLogDirs = sorted(b.LogDirs, compareIDs), sorted(b.CordonedLogDirs, compareIDs)
		return &b
	case *record.RegisterController:
		c := *r
		c.Endpoints, c.Features = sorted(c.Endpoints, compareEndpoints), sorted(c.Features, compareFeatures)
		return &c
	}
	return rec
}

func compareEndpoints(a, b record.Endpoint) int    { return strings.Compare(a.Name, b.Name) }
func compareFeatures(a, b record.FeatureRange) int { return strings.Compare(a.Name, b.Name) }
func compareIDs(a, b protocol.UUID) int            { return bytes.Compare(a[:], b[:]) }

// sorted keeps the difference between a null and an empty list.
func sorted[T any](list []T, compare func(a, b T) int) []T {
	list = slices.Clone(list)
	slices.SortFunc(list, compare)
	return list
}
