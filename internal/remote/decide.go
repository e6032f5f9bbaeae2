package remote

import (
	"math"
	"slices"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Replica is the extent and the history of a local log.
type Replica struct {
	LogStartOffset, LocalStart, LEO int64
	Epochs                          []storage.EpochEntry
}

// ReplicaOf describes a log.
func ReplicaOf(l *storage.Log) Replica {
	// The local start is read first, so that concurrent retention cannot look like remote records.
	r := Replica{LocalStart: l.LocalLogStartOffset(), LogStartOffset: l.LogStartOffset(), LEO: l.LEO(), Epochs: l.Epochs()}
	r.LocalStart = max(r.LocalStart, r.LogStartOffset)
	return r
}

// Match returns the offset up to which a replica has the manifest's history, at most m.End. Logs
// with the same epoch at an offset have the same records up to it (KIP-101).
func (m *Manifest) Match(r Replica) int64 {
	end := min(m.End, r.LEO)
	ours, theirs := epochWalk{ahead: m.Epochs, epoch: -1}, epochWalk{ahead: r.Epochs, epoch: -1}
	for offset := min(ours.next(), theirs.next()); offset < end; offset = min(ours.next(), theirs.next()) {
		ours.advanceTo(offset)
		theirs.advanceTo(offset)
		// Below its first known epoch, the replica can have had only that epoch or earlier ones.
		tooLate := theirs.epoch < 0 && len(r.Epochs) > 0 && ours.epoch > r.Epochs[0].Epoch
		differs := ours.epoch >= 0 && theirs.epoch >= 0 && ours.epoch != theirs.epoch
		if theirs.epoch > m.LastEpoch || differs || tooLate {
			return offset
		}
	}
	return end
}

// epochWalk is a position in a history of leader epochs.
type epochWalk struct {
	ahead []storage.EpochEntry
	epoch protocol.LeaderEpoch // −1 before the first entry
}

// next returns the offset at which the epoch changes.
func (w *epochWalk) next() int64 {
	if len(w.ahead) == 0 {
		return math.MaxInt64
	}
	return w.ahead[0].Start
}

// advanceTo takes an offset that is not beyond next.
func (w *epochWalk) advanceTo(offset int64) {
	if w.next() == offset {
		w.epoch, w.ahead = w.ahead[0].Epoch, w.ahead[1:]
	}
}

// Supersedes reports whether a leader that does not match the whole manifest must give up its log.
// The history whose last record has the higher epoch wins, and then the longer one.
func (m *Manifest) Supersedes(r Replica) bool {
	last := storage.EpochAt(r.Epochs, r.LEO-1)
	return last < m.LastEpoch || (last == m.LastEpoch && r.LEO < m.End)
}

// Retention is how much of a partition is kept. −1 is no limit.
type Retention struct{ Ms, Bytes int64 }

// Expired returns the log start offset after retention. localBytes are those above m.End.
func (m *Manifest) Expired(keep Retention, localBytes, nowMs int64) int64 {
	start, size := m.LogStartOffset, m.Bytes()+localBytes
	for _, s := range m.Segments {
		newest := s.MaxTimestampMs
		if newest < 0 {
			newest = s.UploadedMs
		}
		if size -= s.Bytes; !keep.Drops(nowMs-newest, size) {
			break
		}
		start = s.End
	}
	return start
}

// Drops reports whether the oldest segment goes, given its age and the size of the log without it.
func (r Retention) Drops(ageMs, remainingBytes int64) bool {
	return (r.Ms >= 0 && ageMs > r.Ms) || (r.Bytes >= 0 && remainingBytes >= r.Bytes)
}

// Next returns the manifest with a matching leader's log start offset and further segments.
func (m Manifest) Next(r Replica, leaderEpoch protocol.LeaderEpoch, uploaded ...Segment) Manifest {
	end := m.End
	m.LogStartOffset = max(m.LogStartOffset, r.LogStartOffset)
	m.Segments = slices.Concat(m.Segments, uploaded)
	m.Segments, m.End = m.From(m.LogStartOffset), m.LogStartOffset
	if n := len(m.Segments); n > 0 {
		m.End = m.Segments[n-1].End
	}
	m.Pages = slices.DeleteFunc(slices.Clone(m.Pages), func(p Page) bool { return p.End <= m.LogStartOffset })
	m.Abandoned = slices.DeleteFunc(slices.Clone(m.Abandoned), func(s Segment) bool { return s.End <= m.LogStartOffset })
	if m.End != end {
		m.Epochs = r.Epochs
		if m.LastEpoch = storage.EpochAt(r.Epochs, max(m.End-1, r.LogStartOffset)); m.LastEpoch < 0 {
			m.LastEpoch = leaderEpoch
		}
	}
	m.Epochs = storage.EpochsBetween(m.Epochs, m.LogStartOffset, m.End)
	return m
}

// Replace returns the manifest with another entry for the segment at the same base offset.
func (m Manifest) Replace(s Segment) Manifest {
	m.Segments = slices.Clone(m.Segments)
	m.Segments[len(m.Segments)-len(m.From(s.Base))] = s
	m.Pages = slices.DeleteFunc(slices.Clone(m.Pages), func(p Page) bool { return p.End > s.Base })
	return m
}

// Cut returns the manifest without the records from an offset on, which a replica's own replace.
// If a segment spans that offset, the caller must Replace it with a shortened one.
func (m Manifest) Cut(r Replica, end int64) Manifest {
	if end <= max(m.LogStartOffset, r.LogStartOffset) {
		m.Abandoned, m.Segments, m.Pages = slices.Concat(m.Abandoned, m.Segments), nil, nil
		end = min(end, r.LocalStart) // the old log start offset belongs to the other history
		m.LogStartOffset = end
	} else {
		m.Abandoned, m.Segments = slices.Concat(m.Abandoned, m.From(end)), m.Between(0, end)
		m.Pages = slices.DeleteFunc(slices.Clone(m.Pages), func(p Page) bool { return p.End > end })
	}
	m.End, m.Released, m.Epochs = end, min(m.Released, end), storage.EpochsBetween(m.Epochs, m.LogStartOffset, end)
	if n := len(m.Epochs); n > 0 {
		m.LastEpoch = m.Epochs[n-1].Epoch
	}
	return m
}

// Release returns the manifest of a topic whose remote records are given up (KIP-950).
func (m Manifest) Release(r Replica, leaderEpoch protocol.LeaderEpoch) Manifest {
	return Manifest{Topic: m.Topic, FirstEpoch: m.FirstEpoch, Released: max(m.Released, m.End)}.Next(r, leaderEpoch)
}
