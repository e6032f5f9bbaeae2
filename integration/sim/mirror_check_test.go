package sim

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// leaderLog returns the log of a partition's leader and its high watermark, or nil.
func (w *world) leaderLog(tp protocol.TopicPartition) (*storage.Log, int64) {
	leader, epoch := w.leaderOf(tp.Topic, tp.Partition)
	if leader == nil {
		return nil, 0
	}
	topic, _ := w.check.newestImage().Topic(tp.Topic)
	log := w.check.log(leader.id, topic, tp.Partition)
	if log == nil {
		return nil, 0
	}
	r, ok := leader.running().repl.Partition(topic.ID, tp.Partition)
	if !ok {
		return nil, 0
	}
	if _, _, err := r.EndOffsetForEpoch(epoch, epoch); err != nil {
		return nil, 0
	}
	highWatermark, _ := r.HighWatermark()
	return log, highWatermark
}

func partitionsOf(t *metadata.Topic) (all []protocol.TopicPartition) {
	for p := range t.Partitions() {
		all = append(all, protocol.TopicPartition{Topic: t.Name, Partition: p.ID})
	}
	return all
}

// copyEnd returns the offset at which a partition's copy has ended, or the highest one while it continues.
func copyEnd(img *metadata.Image, tp protocol.TopicPartition) int64 {
	end, err := strconv.ParseInt(mirrorstate.End.Of(img, tp.Topic, tp.Partition), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return end
}

// step looks at the target's leaders.
func (m *mirror) step() {
	w := m.target
	if w.check.steps%16 != 0 {
		return
	}
	img := w.check.newestImage()
	for t, state := range mirrorstate.Topics(img) {
		for _, tp := range partitionsOf(t) {
			log, highWatermark := w.leaderLog(tp)
			if log == nil {
				continue
			}
			if start := log.LogStartOffset(); start > m.deletable[tp] {
				w.failf("invariant 20: %s begins at offset %d, but the source has deleted no record from %d on", tp, start, m.deletable[tp])
			}
			if log.LEO() < m.scanned[tp] && m.scanned[tp] > m.deletable[tp] {
				w.failf("invariant 20: %s ends at offset %d, but was committed up to %d", tp, log.LEO(), m.scanned[tp])
			}
			end := copyEnd(img, tp)
			m.scan(img, tp, log, highWatermark, end)
			if state.State != mirrorstate.Promoted {
				continue
			}
			if open := log.LastStableOffset(log.LEO()); open < end {
				w.failf("invariant 19: %s is promoted, and a mirrored transaction is open at offset %d", tp, open)
			}
		}
	}
	m.checkInputs()
}

// scan looks at who has written the batches that were committed since the last look.
func (m *mirror) scan(img *metadata.Image, tp protocol.TopicPartition, log *storage.Log, highWatermark, end int64) {
	w, from := m.target, max(m.scanned[tp], log.LogStartOffset())
	if from >= highWatermark {
		return
	}
	slice, err := log.Read(from, 1<<20, highWatermark, true)
	if err != nil {
		return // the broker has stopped; the final check reads every log
	}
	defer slice.Release()
	data, _ := slice.Bytes()
	for _, b := range w.check.batches(data) {
		m.scanned[tp] = b.NextOffset()
		isCopy, isLocal := b.BaseOffset() < end, b.HasProducerID() && b.ProducerID() < img.NextProducerID()
		if b.IsControl() && !isCopy && !isLocal {
			w.check.abortedCopies++
		}
		for _, r := range w.check.keyedRecords(b) {
			if !b.IsControl() && isOwn(r.value) == isCopy {
				w.failf("invariant 17: %s has %q at offset %d, which is part of the copy: %t", tp, r.value, r.offset, isCopy)
			}
		}
		if isCopy && isLocal && b.IsControl() {
			w.failf("invariant 17: the copy of %s has a marker of this cluster's producer %d at offset %d", tp, b.ProducerID(), b.BaseOffset())
		} else if isCopy && isLocal {
			w.failf("invariant 19: the copy of %s has producer ID %d at offset %d, which this cluster has allocated too", tp, b.ProducerID(), b.BaseOffset())
		}
	}
}

// compare says what the target still lacks of a source that is whole and quiet.
func (m *mirror) compare(a *actor) string {
	img := m.target.check.newestImage()
	verified := true
	for t := range m.source.check.newestImage().Topics() {
		for _, tp := range partitionsOf(t) {
			if mirrorstate.IsInternal(t.Name) || !protected(t.Name) && !m.copiesWild || mirrorstate.Stopped.Of(img, t.Name, tp.Partition) != "" {
				continue
			}
			unverified := mirrorstate.Unverified.Of(img, t.Name, tp.Partition) != ""
			if wrong := m.comparePartition(tp, unverified); wrong != "" {
				return fmt.Sprintf("%s has not stopped, but %s", tp, wrong)
			}
			verified = verified && !unverified
		}
	}
	// A copy that has missed a marker keeps its transaction open, for which the group offsets wait.
	want, got := m.source.committedOffset(a, m.progress.Key), m.target.committedOffset(a, m.progress.Key)
	if verified && got != want {
		return fmt.Sprintf("the group has offset %d on the target, and %d on the source; %s", got, want, m.syncReport(a))
	}
	return ""
}

// syncReport returns what the broker that copies the group offsets says of them.
func (m *mirror) syncReport(a *actor) string {
	report, err := mirrorstate.AskReport(a.w.done, requestor{a, m.target.brokers()[0]})
	if err != nil || len(report.Mirrors) == 0 {
		return fmt.Sprint("there is no report: ", err)
	}
	return fmt.Sprintf("%+v", report.Mirrors[0].Sync)
}

func (m *mirror) comparePartition(tp protocol.TopicPartition, unverified bool) string {
	theirs, _ := m.source.leaderLog(tp)
	ours, highWatermark := m.target.leaderLog(tp)
	mayKeepMore := tp.Topic == inputTopic && m.mayLackMarker()
	switch {
	case theirs == nil || ours == nil:
		return "it has no leader"
	case highWatermark != theirs.LEO() || ours.LogStartOffset() < theirs.LogStartOffset() && !mayKeepMore:
		return fmt.Sprintf("it has the offsets from %d up to %d, and the source from %d up to %d", ours.LogStartOffset(), highWatermark, theirs.LogStartOffset(), theirs.LEO())
	case unverified:
		return ""
	}
	// An unclean election can lower the source's log start offset again.
	start := max(ours.LogStartOffset(), theirs.LogStartOffset())
	want, got := m.source.committedFrom(theirs, start), m.target.committedFrom(ours, start)
	if m.source.compacted(tp.Topic) && maps.Equal(lastValues(got), lastValues(want)) || slices.Equal(got, want) {
		return ""
	}
	return fmt.Sprintf("it breaks invariant 16, with the records\n%v\nwhere the source has\n%v", got, want)
}

// committedFrom returns a log's records from an offset on, without those of open and aborted transactions.
func (w *world) committedFrom(log *storage.Log, offset int64) []keyedRecord {
	content, err := w.check.content(log)
	if err != nil {
		w.failf("read a log: %v", err)
	}
	batches := slices.DeleteFunc(w.check.batches(content), func(b batch.Batch) bool { return b.NextOffset() <= offset })
	return w.check.resolve(batches, func(int64) bool { return false })
}

// final compares all that the replicas of safe topics have ever had below their high watermarks.
func (m *mirror) final() {
	source, w := m.source, m.target
	if w.failure() != "" {
		return
	}
	img := w.check.newestImage()
	for t := range mirrorstate.Topics(img) {
		for _, tp := range partitionsOf(t) {
			stopped := mirrorstate.Stopped.Of(img, t.Name, tp.Partition)
			if stopped != "" {
				w.check.stoppedCopies++
			}
			if log, _ := w.leaderLog(tp); log != nil && log.LogStartOffset() > 0 {
				w.check.trimmedCopies++
			}
			if !safe(t.Name) {
				continue
			}
			if stopped != "" {
				w.failf("the source has lost nothing of %s, which has stopped: %s", tp, stopped)
			}
			original, _ := source.check.newestImage().Topic(t.Name)
			theirs, ours := source.check.seen[key{original.ID, tp.Partition}], w.check.seen[key{t.ID, tp.Partition}]
			for offset := range copyEnd(img, tp) {
				switch value, has := ours[offset]; {
				case has && value != theirs[offset]:
					w.failf("invariant 16: %s has %q at offset %d, and the source %q", tp, value, offset, theirs[offset])
				case has:
					w.check.copied++
				case !w.compacted(t.Name):
					w.failf("invariant 20: %s lacks offset %d", tp, offset)
				}
			}
		}
	}
}
