package metadata

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Digest returns a hash of the image's records, in hexadecimal. It is equal on all nodes at
// the same offset.
func (img *Image) Digest() string {
	hash := sha256.New()
	var frame []byte
	for rec := range img.Records() {
		sortRegistration(rec)
		if p, ok := rec.(*record.Partition); ok {
			p.UncleanEpoch, p.FormerISR = 0, nil
		}
		frame = record.AppendFrame(frame[:0], rec, feature.Latest)
		hash.Write(frame) // a hash never returns an error
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// sortRegistration replaces the lists of a registration with sorted copies. Kafka holds them
// as sets, so its snapshots have another order than its log.
func sortRegistration(rec record.Record) {
	endpoints := func(a, b record.Endpoint) int { return strings.Compare(a.Name, b.Name) }
	features := func(a, b record.FeatureRange) int { return strings.Compare(a.Name, b.Name) }
	dirs := func(a, b protocol.UUID) int { return bytes.Compare(a[:], b[:]) }
	switch r := rec.(type) {
	case *record.RegisterBroker:
		r.Endpoints, r.Features = sorted(r.Endpoints, endpoints), sorted(r.Features, features)
		r.LogDirs, r.CordonedLogDirs = sorted(r.LogDirs, dirs), sorted(r.CordonedLogDirs, dirs)
	case *record.RegisterController:
		r.Endpoints, r.Features = sorted(r.Endpoints, endpoints), sorted(r.Features, features)
	}
}

// sorted keeps the difference between a null and an empty list.
func sorted[T any](list []T, compare func(a, b T) int) []T {
	list = slices.Clone(list)
	slices.SortFunc(list, compare)
	return list
}
