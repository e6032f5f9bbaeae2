package tier

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/remote"
)

// fault is a segment with an object that is missing, damaged or archived. It counts for as long as
// the manifest lists that upload.
type fault struct {
	segment remote.Segment
	err     error
	// wasRead is set if a download has found the fault, at or after offset. A listing cannot clear it then.
	wasRead bool
	offset  int64
}

// faults is what a leader has found wrong with a partition's objects.
type faults struct {
	segments map[int64]fault // by base offset
	// manifestErr is the fault of the manifest with that ID, or of one of its pages.
	manifestID  remote.ID
	manifestErr error
}

func lists(m *remote.Manifest, s remote.Segment) bool {
	later := m.From(s.End - 1)
	return len(later) > 0 && later[0] == s
}

// noteFault reports a fault from now on, and has the leader repair it.
func (s *Service) noteFault(t *partition, f fault) {
	t.mu.Lock()
	before := t.faults.segments[f.segment.Base]
	isNew := before.segment != f.segment
	if t.faults.segments == nil {
		t.faults.segments = make(map[int64]fault)
	}
	if isNew || f.wasRead || !before.wasRead {
		t.faults.segments[f.segment.Base] = f
	}
	t.mu.Unlock()
	if isNew {
		s.warn(t, f.err, "a remote segment is missing, damaged or archived")
		s.routine.Add(t)
	}
}

func (s *Service) noteManifestFault(t *partition, m *remote.Manifest, err error) {
	t.mu.Lock()
	isNew := t.faults.manifestID != m.ID || t.faults.manifestErr == nil
	t.faults.manifestID, t.faults.manifestErr = m.ID, err
	t.mu.Unlock()
	if isNew && t.manifestFault() != nil {
		s.warn(t, err, "the newest manifest is missing, damaged or archived")
		s.routine.Add(t)
	}
}

// noteListing notes the faults that a listing shows, which was requested after the manifest's commit.
func (s *Service) noteListing(t *partition, listing remote.Listing, m *remote.Manifest) {
	for _, segment := range m.Segments {
		if err := listing.CheckSegment(segment); err != nil && !segment.IsBorrowed() {
			s.noteFault(t, fault{segment: segment, err: err})
		} else {
			t.clearFault(segment, false)
		}
	}
	if err := listing.CheckManifest(m); err != nil {
		s.noteManifestFault(t, m, err)
	}
}

func (t *partition) clearFault(s remote.Segment, wasRead bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.faults.segments[s.Base]; f.segment == s && (wasRead || !f.wasRead) {
		delete(t.faults.segments, s.Base)
	}
}

// currentFaults returns the faults of the segments that have records of the partition, oldest first.
func (t *partition) currentFaults() []fault {
	start := t.LogStartOffset()
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.faults.segments, func(_ int64, f fault) bool {
		return f.segment.End <= start || t.manifest == nil || !lists(t.manifest, f.segment)
	})
	return slices.SortedFunc(maps.Values(t.faults.segments), func(a, b fault) int { return cmp.Compare(a.segment.Base, b.segment.Base) })
}

func (t *partition) manifestFault() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.manifest == nil || t.manifest.ID != t.faults.manifestID {
		return nil
	}
	return t.faults.manifestErr
}

// faultErr describes the faults for health, or returns nil.
func (t *partition) faultErr() error {
	if all := t.currentFaults(); len(all) > 0 {
		return fmt.Errorf("%w; the replicas upload again what they still have, so if this lasts, start those that are down, restore the objects, or give the records up with klamm topic delete-records", describeFaults(all))
	}
	return t.manifestFault()
}

func describeFaults(all []fault) error {
	first := all[0].segment
	return fmt.Errorf("the bucket has lost %d segment(s), the first with the offsets %d to %d: %w", len(all), first.Base, first.End-1, all[0].err)
}

// isLocal reports whether a replica has all of a segment's records that have not expired.
func isLocal(s remote.Segment, r remote.Replica) bool {
	return max(s.Base, r.LogStartOffset) >= r.LocalStart
}

// repair replaces a faulty manifest, or uploads one faulty segment again if it may. It reports whether
// more can be due.
func (k task) repair(ctx context.Context) (more bool, _ error) {
	if k.t.manifestFault() != nil {
		k.t.writer.DiscardPages()
		return false, k.commit(ctx)
	}
	r, all := remote.ReplicaOf(k.Log), k.t.currentFaults()
	for _, f := range all {
		if !isLocal(f.segment, r) {
			continue
		}
		if !k.mayUpload() {
			return true, nil
		}
		err := k.uploadAgain(ctx, f.segment)
		return err == nil, err
	}
	if len(all) == 0 || len(k.followers()) == 0 {
		return false, nil
	}
	if !k.mayUpload() {
		return true, nil
	}
	return k.delegate(ctx, all)
}

// checkRollback fails if the bucket has lost what this leader has committed, and also records that the
// leader no longer has. It may be a lagging copy of the right bucket then, which must not become the
// only place of further records.
func (k task) checkRollback(ctx context.Context) error {
	w := k.t.writer
	if !w.RolledBack() {
		return nil
	}
	listing, err := k.t.folder.List(ctx, "")
	if err == nil {
		err = k.s.CheckStore(ctx)
	}
	if err != nil {
		return err
	}
	var lost []fault
	r := remote.ReplicaOf(k.Log)
	for _, s := range w.Manifest.From(r.LogStartOffset) {
		switch err := listing.CheckSegment(s); {
		case err == nil || s.IsBorrowed():
		case isLocal(s, r):
			k.s.noteFault(k.t, fault{segment: s, err: err})
		default:
			lost = append(lost, fault{segment: s, err: err})
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%w, as if klamm.remote.url led to an older copy of it, so the leader uploads and deletes nothing; %w; correct the URL, restore the objects, or give the records up with klamm topic delete-records", remote.ErrRolledBack, describeFaults(lost))
	}
	k.s.warn(k.t, remote.ErrRolledBack, "committing the manifest again")
	w.DiscardPages()
	return nil
}
