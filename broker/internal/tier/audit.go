package tier

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
)

// Leaders check what they have stored in two kinds of passes, under one budget. One compares listings
// with the manifests, and the other reads all objects back. They only note faults (faults.go).

const (
	// firstAudit is the longest time from the start to the first pass, so that a broker which restarts
	// often still makes progress.
	firstAudit = 10 * time.Minute
	// auditBlocks is how many blocks one request reads back.
	auditBlocks = 32
	// listingPage is how many keys a store lists with one request.
	listingPage = 1000
)

// runAudit calls check for each partition that this broker leads, with a pause between two passes. No
// progress is stored. Instead, a pass begins at a random place.
func (s *Service) runAudit(ctx context.Context, pause time.Duration, check func(context.Context, *partition, *remote.Manifest) error) {
	for next := min(pause, firstAudit); wait.Sleep(ctx, next); {
		next = pause
		for _, t := range rotated(s.all()) {
			m := t.auditable()
			if m == nil {
				if st := t.TierState(); st.Leads && st.HasRemoteRecords() {
					next = min(pause, s.cfg.SweepInterval) // its manifest has not been read yet
				}
				continue
			}
			if err := check(ctx, t, m); err != nil {
				next = min(pause, s.cfg.SweepInterval)
			}
		}
	}
}

// rotated returns the items from a random one on, and then those before it.
func rotated[T any](items []T) []T {
	first := rand.N(max(len(items), 1))
	return slices.Concat(items[first:], items[:first])
}

// auditable returns the manifest if this replica has read it as the current leader.
func (t *partition) auditable() *remote.Manifest {
	if st := t.TierState(); st.Log == nil || !st.Leads || !t.isCurrent(st.LeaderEpoch) {
		return nil
	}
	return t.known()
}

// auditAttempts is how often a request is tried before a pass leaves the rest of a partition to the next.
const auditAttempts = 5

// auditRequest makes a request under the budget. It returns a fault only if the store is the cluster's own.
func (s *Service) auditRequest(ctx context.Context, bytes int64, request func() error) (err error) {
	for range auditAttempts {
		if err = s.bucketErr(); err == nil {
			err = s.AdmitAudit(ctx, bytes)
		}
		if err != nil {
			return err
		}
		if err = request(); err == nil {
			return nil
		}
		if remote.IsFault(err) {
			if storeErr := s.CheckStore(ctx); storeErr != nil {
				return storeErr
			}
			return err
		}
	}
	return err
}

// auditListing finds the objects that are missing or archived, or have the wrong size. It also reads
// again what was damaged, because an operator may have restored it.
func (s *Service) auditListing(ctx context.Context, t *partition, m *remote.Manifest) error {
	var listing remote.Listing
	err := s.auditRequest(ctx, int64(2*len(m.Segments)/listingPage+1)*minAuditBytes, func() (err error) {
		if listing, err = t.folder.List(ctx, ""); err != nil {
			return err
		}
		return firstFault(listing, m)
	})
	if err != nil && !remote.IsFault(err) {
		return err
	}
	s.noteListing(t, listing, m)
	for _, f := range t.currentFaults() {
		if f.wasRead && listing.CheckSegment(f.segment) == nil {
			if err := s.auditSegment(ctx, t, f.segment, f.offset); err != nil {
				return err
			}
		}
	}
	return nil
}

func firstFault(listing remote.Listing, m *remote.Manifest) error {
	for _, segment := range m.Segments {
		if err := listing.CheckSegment(segment); err != nil && !segment.IsBorrowed() {
			return err
		}
	}
	return listing.CheckManifest(m)
}

// auditContents reads a manifest and its segments back.
func (s *Service) auditContents(ctx context.Context, t *partition, m *remote.Manifest) error {
	err := s.auditRequest(ctx, int64(1+len(m.Pages))*minAuditBytes, func() error {
		_, err := t.folder.ReadManifest(ctx, m.ID)
		return err
	})
	if remote.IsFault(err) {
		s.noteManifestFault(t, m, err)
	} else if err != nil {
		return err
	}
	for _, segment := range rotated(m.Segments) {
		now := t.auditable()
		if now == nil {
			return nil
		}
		// The copy of a borrowed segment checks it.
		if !segment.IsBorrowed() && lists(now, segment) {
			if err := s.auditSegment(ctx, t, segment, segment.Base); err != nil {
				return err
			}
		}
	}
	return nil
}

// auditSegment reads a segment back from an offset on, and notes the result. A fault is no error.
func (s *Service) auditSegment(ctx context.Context, t *partition, segment remote.Segment, from int64) error {
	var index *remote.Index
	err := s.auditRequest(ctx, segment.IndexBytes, func() (err error) {
		index, err = t.folder.ReadIndex(ctx, segment)
		return err
	})
	if err == nil {
		err = s.auditRequest(ctx, 0, func() error {
			_, err := t.folder.ReadProducers(ctx, segment)
			return err
		})
	}
	if err == nil {
		from, err = s.auditBlocks(ctx, t, segment, index.Between(max(from, t.LogStartOffset()), segment.End))
	}
	if remote.IsFault(err) {
		s.noteFault(t, fault{segment: segment, err: err, wasRead: true, offset: from})
		return nil
	}
	if err == nil {
		t.clearFault(segment, true)
	}
	return err
}

// auditBlocks returns the offset from which blocks have failed.
func (s *Service) auditBlocks(ctx context.Context, t *partition, segment remote.Segment, blocks []remote.Block) (from int64, _ error) {
	var memory []byte
	buffer := func(size int64) []byte {
		memory = slices.Grow(memory[:0], int(size))
		return memory[:size]
	}
	for part := range slices.Chunk(blocks, auditBlocks) {
		last := part[len(part)-1]
		err := s.auditRequest(ctx, last.Position+last.Size-part[0].Position, func() error {
			return t.folder.ReadBlocks(ctx, segment, part, buffer, func(i int, _ []byte) { t.noteIntact(part[i]) })
		})
		if err != nil {
			return part[0].Base, err
		}
	}
	return 0, nil
}
