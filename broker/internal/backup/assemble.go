package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// maxFlaws limits the reasons that a point lists.
const maxFlaws = 10

// report is what a broker has said about a partition.
type report struct {
	led     *led
	written result
}

type reportKey struct {
	key
	broker protocol.NodeID
}

// assemble makes a point of the members' responses so far. A partition without a result from its
// leader stays as in the previous point.
func (a *attempt) assemble() *point.Point {
	p := &point.Point{ClusterID: a.s.cfg.ClusterID, AtomicMs: a.previous.AtomicMs, SettledMs: a.TimeMs, Holds: slices.Clone(a.previous.Holds)}
	p.FileDefaults = a.s.cfg.FileDefaults
	reports := a.reports(p)
	for t := range a.image.Topics() {
		if a.image.Origin(t.Name).State != metadata.RestoreLoading {
			p.Topics = append(p.Topics, a.assembleTopic(p, t, reports))
		}
	}
	slices.SortFunc(p.Topics, func(a, b point.Topic) int { return strings.Compare(a.ID, b.ID) })
	for _, t := range a.previous.Topics {
		switch now := p.Topic(t.ID); {
		case t.Excluded:
		case now == nil:
			a.hold(p, t, point.Hold{Vanished: true})
		case now.Excluded && slices.ContainsFunc(t.Partitions, func(p point.Partition) bool { return p.End > p.Start }):
			a.hold(p, t, point.Hold{Excluded: true})
		}
	}
	p.ID = point.ID{TimeMs: a.TimeMs, PreviousMs: a.previous.ID.TimeMs, Broker: a.s.cfg.Node, Atomic: len(p.Flaws) == 0}
	if p.ID.Atomic {
		p.AtomicMs = a.TimeMs
	}
	return p
}

// reports indexes the responses, and adds to a point what concerns whole brokers.
func (a *attempt) reports(p *point.Point) map[reportKey]report {
	reports := make(map[reportKey]report)
	for _, m := range a.members {
		if m.err != nil {
			continue
		}
		if m.released.HoldError != "" {
			addFlaw(p, "", "broker %d: %s", m.link.Broker, m.released.HoldError)
		}
		if a.stillCoordinates(m) {
			p.Committing = append(p.Committing, m.released.Committing...)
		}
		p.SettledMs = min(p.SettledMs, cmp.Or(m.written.SettledMs, a.TimeMs))
		for i, l := range m.released.Led {
			reports[reportKey{l.key, m.link.Broker}] = report{led: &m.released.Led[i]}
		}
		for _, r := range m.written.Results {
			k := reportKey{r.key, m.link.Broker}
			reports[k] = report{reports[k].led, r}
		}
	}
	p.SettledMs = max(p.SettledMs, a.previous.SettledMs)
	slices.Sort(p.Committing)
	return reports
}

// stillCoordinates reports whether none of a member's transaction coordinators has been replaced.
// Otherwise a producer that it lists may have begun another transaction.
func (a *attempt) stillCoordinates(m *member) bool {
	t, ok := a.image.Topic(protocol.TransactionStateTopic)
	if !ok {
		return false
	}
	id := t.ID.String()
	return !slices.ContainsFunc(m.released.Led, func(l led) bool {
		p, ok := t.Partition(l.Index)
		return l.TopicID == id && (!ok || p.LeaderEpoch != l.Epoch)
	})
}

func (a *attempt) assembleTopic(p *point.Point, t *metadata.Topic, reports map[reportKey]report) point.Topic {
	out := point.Topic{ID: t.ID.String(), Name: t.Name, Excluded: a.Excluded[t.ID.String()]}
	for current := range t.Partitions() {
		index := int32(len(out.Partitions))
		partition, r := a.previous.Partition(out.ID, index), reports[reportKey{key{out.ID, index}, current.Leader}]
		reason := a.checkLeader(current, r.led)
		if reason == "" {
			reason = r.written.Error
			if r.written.Partition != nil {
				partition = *r.written.Partition
			}
			if r.written.LostRecords {
				a.hold(p, out, point.Hold{})
			}
		}
		if partition.Behind = reason != ""; partition.Behind && !out.Excluded {
			addFlaw(p, t.Name, "%s-%d: %s", t.Name, index, reason)
		}
		out.Partitions = append(out.Partitions, partition)
	}
	return out
}

// checkLeader returns why the round lacks the high watermark of a partition's current leader, or "".
func (a *attempt) checkLeader(p *metadata.Partition, l *led) string {
	switch {
	case p.Leader == protocol.NoNode:
		return "it has no leader"
	case l != nil && l.Epoch == p.LeaderEpoch:
		return l.Error
	}
	for _, m := range a.members {
		if m.link.Broker == p.Leader && m.err != nil {
			return fmt.Sprintf("broker %d: %s", p.Leader, m.err)
		}
	}
	return fmt.Sprintf("broker %d was not leading it in leader epoch %d", p.Leader, p.LeaderEpoch)
}

func addFlaw(p *point.Point, topic, format string, args ...any) {
	if len(p.Flaws) < maxFlaws {
		p.Flaws = append(p.Flaws, point.Flaw{Topic: topic, Reason: fmt.Sprintf(format, args...)})
	}
}

// hold keeps the last point that has records of a topic which later points lack, for the cause
// in h. Collection keeps the atomic point before it too. No earlier hold names that point, so no
// earlier release does.
func (a *attempt) hold(p *point.Point, t point.Topic, h point.Hold) {
	h.PointMs, h.SinceMs, h.Topic, h.TopicID = a.previous.ID.TimeMs, a.TimeMs, t.Name, t.ID
	if n := len(p.Holds); n == 0 || p.Holds[n-1] != h {
		p.Holds = append(p.Holds, h)
	}
}

// checkpoint is the metadata that this broker has written last. Its digest covers secrets, and so
// is not stored.
type checkpoint struct {
	object point.Object
	digest string
}

// complete adds the metadata and the retention to a point, and writes it.
func (s *Service) complete(ctx context.Context, b point.Backup, a *attempt, p *point.Point) (err error) {
	// A point of release cd980a53 has only KeepFromMs, which may follow a shorter delay than this broker's.
	p.ExpiredMs = max(a.previous.ExpiredMs, a.previous.KeepFromMs, a.TimeMs-s.cfg.DeleteDelay.Milliseconds())
	s.recordLosses(p, a.previous)
	if err := endHolds(ctx, b, p); err != nil {
		return err
	}
	p.KeepFromMs = min(p.AtomicMs-s.cfg.DeleteDelay.Milliseconds(), a.previous.ID.TimeMs)
	for _, h := range p.Holds {
		p.KeepFromMs = min(p.KeepFromMs, h.PointMs)
	}
	p.OldestMs = max(cmp.Or(a.previous.OldestMs, a.TimeMs), s.oldestMs.Load())
	p.Thinning = s.nextThinning(a.previous)
	p.Metadata = a.previous.Metadata
	if digest := a.image.Digest(); s.checkpoint != (checkpoint{p.Metadata.Object, digest}) || slices.Contains(a.Lost, p.Metadata.Object) {
		name := s.newObject(a.TimeMs)
		err := retry(ctx, func() (err error) {
			p.Metadata, err = b.WriteMetadata(ctx, name, a.image)
			return err
		})
		if err != nil {
			return err
		}
		s.checkpoint = checkpoint{name, digest}
	}
	return retry(ctx, func() error { return b.Write(ctx, p) })
}

// nextThinning returns what the last collection has planned, unless the previous point has a later
// plan, or is from another chain of points.
func (s *Service) nextThinning(previous *point.Point) point.Thinning {
	s.mu.Lock()
	defer s.mu.Unlock()
	planned := s.thinning
	s.thinning = point.Thinning{}
	if planned.BeforeMs < previous.Thinning.BeforeMs || planned.BeforeMs > previous.ID.TimeMs {
		return previous.Thinning
	}
	return planned
}
