package backup

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
)

// auditBlocks is how many blocks of a segment one request reads back.
const auditBlocks = 32

// tieredPartition is what a pass knows of the manifests that points have of a partition.
type tieredPartition struct {
	// The leader audits the segments that it still lists, and those that end above leaderEnd. seen has
	// the former, and those that the pass has read, by their .meta objects.
	seen      map[remote.ID]bool
	leaderEnd int64
	// manifest is the last that the pass has read. faults has the keys of its faulty objects, each
	// with the end of its offsets.
	manifest remote.ID
	faults   map[string]int64
}

// checkTiered reads the manifests of a point, and those of their segments that only the backup keeps.
func (a *pass) checkTiered(ctx context.Context, p *point.Point) error {
	for i := range p.Topics {
		t := &p.Topics[i]
		for index, partition := range t.Partitions {
			// The manifests of an expired point can go before it does.
			if partition.Manifest == nil || p.ID.TimeMs < a.s.newestPoint().KeepFromMs {
				continue
			}
			state, err := a.tieredPartition(ctx, key{t.ID, int32(index)})
			if err == nil && (state.faults == nil || state.manifest != *partition.Manifest) {
				err = a.checkManifest(ctx, p.ID, t, int32(index), state)
			}
			if err != nil {
				return err
			}
			for key, end := range state.faults {
				a.s.noteNeed(p.ID, key, func(*fault) bool { return end > partition.Start })
			}
		}
	}
	return nil
}

// tieredPartition returns the state of a partition. At first it learns from the newest point what the leader lists.
func (a *pass) tieredPartition(ctx context.Context, k key) (*tieredPartition, error) {
	if state := a.tiered[k]; state != nil {
		return state, nil
	}
	state, newest := &tieredPartition{seen: make(map[remote.ID]bool), leaderEnd: math.MaxInt64}, a.s.newestPoint()
	if newest.Partition(k.TopicID, k.Index).Manifest != nil {
		m, err := a.s.auditManifest(ctx, a.b, newest.Topic(k.TopicID), k.Index)
		if err != nil && !remote.IsFault(err) {
			return nil, err
		}
		if err == nil {
			state.leaderEnd = m.End
			for _, segment := range m.Segments {
				state.seen[segment.Meta] = true
			}
		}
	}
	a.tiered[k] = state
	return state, nil
}

func (s *Service) auditManifest(ctx context.Context, b point.Backup, t *point.Topic, index int32) (m *remote.Manifest, _ error) {
	err := s.auditRequest(ctx, 0, func() (err error) {
		m, err = b.Manifest(ctx, t, index)
		return err
	})
	if err == nil && len(m.Pages) > 0 {
		err = s.cfg.Tier.AdmitAudit(ctx, int64(len(m.Pages))*listingBytes)
	}
	return m, err
}

func (a *pass) checkManifest(ctx context.Context, id point.ID, t *point.Topic, index int32, state *tieredPartition) error {
	s, partition, folder := a.s, t.Partitions[index], a.b.Partition(t.UUID(), index)
	manifestID, faults := *partition.Manifest, make(map[string]int64)
	m, err := s.auditManifest(ctx, a.b, t, index)
	if err != nil {
		key := folder.Prefix + manifestID.ManifestName()
		recheck := s.rereading(0, func(ctx context.Context) error {
			_, err := folder.ReadManifest(ctx, manifestID)
			return err
		})
		if err := a.note(ctx, id, key, fault{err: err, topic: t.Name, tiered: true, recheck: recheck}); err != nil {
			return err
		}
		m, faults[key] = new(remote.Manifest), math.MaxInt64
	}
	for _, segment := range m.Segments {
		key := folder.Prefix + segment.LogName()
		// The copy of a borrowed segment checks it.
		if !state.seen[segment.Meta] && segment.End <= state.leaderEnd && !segment.IsBorrowed() {
			start := partition.Start
			check := func(ctx context.Context) error { return s.auditSegment(ctx, folder, segment, start) }
			err := check(ctx)
			if err != nil {
				err = a.note(ctx, id, key, fault{err: err, topic: t.Name, tiered: true, recheck: check})
			}
			// One that keeps failing must not stop the pass, but the next point may need one whose point is gone.
			state.seen[segment.Meta], a.failures = !errors.Is(err, errPointGone), 0
			if err != nil {
				return err
			}
			s.maybeRecheck(ctx)
		}
		if s.hasFault(key) {
			faults[key] = segment.End
		}
	}
	state.manifest, state.faults = manifestID, faults
	return nil
}

// auditSegment reads what a restore needs of a segment, from an offset on.
func (s *Service) auditSegment(ctx context.Context, folder remote.Partition, segment remote.Segment, from int64) error {
	var index *remote.Index
	err := s.auditRequest(ctx, segment.IndexBytes, func() (err error) {
		index, err = folder.ReadIndex(ctx, segment)
		return err
	})
	if err != nil {
		return err
	}
	var memory []byte
	buffer := func(size int64) []byte {
		memory = slices.Grow(memory[:0], int(size))
		return memory[:size]
	}
	for part := range slices.Chunk(index.Between(from, segment.End), auditBlocks) {
		last := part[len(part)-1]
		err := s.auditRequest(ctx, last.Position+last.Size-part[0].Position, func() error {
			return folder.ReadBlocks(ctx, segment, part, buffer, func(int, []byte) {})
		})
		if err != nil {
			return err
		}
	}
	return nil
}
