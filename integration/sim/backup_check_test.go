package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// backups is what the checks know of the recovery points.
type backups struct {
	w           *world
	interval    time.Duration
	objectBytes int64

	// checks.mu guards these.
	ends    map[key][]committedEnd
	history map[key][]batch.Batch // of compacted partitions, from before the cleaner

	looked time.Time
	points map[point.ID]*point.Point
	newest *point.Point
	// written has the bucket's time of each point, as it was last listed.
	written map[point.ID]time.Time
	// keepFromMs is the time from which all points must stay.
	keepFromMs int64
	// firstMs is the time of the latest point whose coordinator had found no earlier point.
	firstMs int64
	// lost is an object that a script has deleted.
	lost point.Object
	// saved is the point that tiers.source has.
	saved *point.Point
}

// committedEnd is a time at which all offsets below an end were committed.
type committedEnd struct {
	end int64
	at  time.Time
}

// backupEvent is something without which the seeds prove little.
type backupEvent string

const (
	atomicPoints    backupEvent = "atomic points"
	partialPoints   backupEvent = "partial points"
	pendingCommits  backupEvent = "commits without a marker"
	mergedExtents   backupEvent = "merges"
	pagedExtents    backupEvent = "pages"
	inlineCopies    backupEvent = "copies within a round"
	laterCopies     backupEvent = "copies in the background"
	collectedPoints backupEvent = "collected points"
	borrowingLoads  backupEvent = "restores with borrowed segments"
	movedLoads      backupEvent = "restores with a leader change"
)

var backupEvents = []backupEvent{
	atomicPoints, partialPoints, pendingCommits, mergedExtents, pagedExtents, inlineCopies, laterCopies, collectedPoints, borrowingLoads, movedLoads,
}

func (c *counts) note(event backupEvent, n int) {
	if c.backup == nil {
		c.backup = map[backupEvent]int{}
	}
	c.backup[event] += n
}

func (b *backups) noteIf(happened bool, event backupEvent) {
	if happened {
		b.w.check.note(event, 1)
	}
}

func newBackups(w *world) *backups {
	return &backups{
		w: w, interval: w.between(200*time.Millisecond, time.Second), objectBytes: []int64{1 << 10, 200, 32 << 10, 4 << 10}[w.seed%4],
		ends: map[key][]committedEnd{}, history: map[key][]batch.Batch{}, points: map[point.ID]*point.Point{}, newest: new(point.Point),
		written: map[point.ID]time.Time{},
	}
}

func (b *backups) open() point.Backup { return point.Backup{Cluster: b.w.tiers.cluster()} }

func (b *backups) noteEnd(k key, end int64) {
	b.ends[k] = append(b.ends[k], committedEnd{end, time.Now()})
}

func (b *backups) noteBatches(k key, committed []batch.Batch) {
	for _, next := range committed {
		if known := b.history[k]; len(known) == 0 || known[len(known)-1].NextOffset() <= next.BaseOffset() {
			b.history[k] = append(known, slices.Clone(next))
		}
	}
}

// step checks each new point, and then that the oldest is still whole.
func (b *backups) step() {
	if time.Since(b.looked) < 100*time.Millisecond {
		return
	}
	b.looked = time.Now()
	listed, err := b.open().Points(b.w.done)
	b.w.tiers.must(err)
	b.forgetRewritten(listed)
	known := len(b.points)
	for _, l := range slices.Backward(listed) {
		if b.points[l.ID] == nil && l.TimeMs >= b.keepFromMs { // a late request can write a point that has expired
			p, err := b.open().Read(b.w.done, l.ID)
			if b.w.tiers.must(err); err == nil {
				b.add(p)
			}
		}
	}
	if len(b.points) == known {
		return
	}
	oldest := b.newest
	for id, p := range b.points {
		switch exists := slices.ContainsFunc(listed, func(l point.Listed) bool { return l.ID == id }); {
		case !exists && id.TimeMs < b.keepFromMs:
			delete(b.points, id)
			b.w.check.note(collectedPoints, 1)
		case !exists:
			b.failf(p, "it is deleted, but the points from %d on must stay", b.keepFromMs)
		case id.TimeMs < min(b.keepFromMs, b.firstMs):
			// A replaced coordinator has written it late. No later point knows of it, so its manifests go when it expires.
		case id.TimeMs < oldest.ID.TimeMs:
			oldest = p
		}
	}
	b.checkWhole(oldest)
}

// forgetRewritten forgets the expired points that a late request has written again, perhaps after their collection.
func (b *backups) forgetRewritten(listed []point.Listed) {
	for _, l := range listed {
		if before, isKnown := b.written[l.ID]; isKnown && !before.Equal(l.Written) && l.TimeMs < b.keepFromMs {
			delete(b.points, l.ID)
		}
		b.written[l.ID] = l.Written
	}
}

func (b *backups) failf(p *point.Point, format string, args ...any) {
	b.w.failf("the point %s of %v: %s", p.ID, p.ID.Time().Sub(b.w.began), fmt.Sprintf(format, args...))
}

func (b *backups) add(p *point.Point) {
	b.w.tracef("point %s, flaws %v, holds %v", p.ID, p.Flaws, p.Holds)
	b.noteIf(p.ID.Atomic, atomicPoints)
	b.noteIf(!p.ID.Atomic, partialPoints)
	b.check(p)
	b.points[p.ID], b.keepFromMs = p, max(b.keepFromMs, p.KeepFromMs)
	if p.OldestMs == p.ID.TimeMs {
		b.firstMs = max(b.firstMs, p.ID.TimeMs)
	}
	if p.ID.TimeMs > b.newest.ID.TimeMs {
		b.newest = p
	}
	b.maybeSave(p)
}

// checkWhole reads all objects of a point.
func (b *backups) checkWhole(p *point.Point) {
	if _, err := b.open().Checkpoint(b.w.done, p); err != nil {
		b.failf(p, "its metadata is not whole: %v", err)
	}
	for _, t := range p.Topics {
		for index := range int32(len(t.Partitions)) {
			b.batches(b.open(), p, &t, index)
		}
	}
}

func (b *backups) batches(from point.Backup, p *point.Point, t *point.Topic, index int32) (all []batch.Batch, whole bool) {
	err := from.Batches(b.w.done, t, index, 0, func(next batch.Batch) error {
		all = append(all, slices.Clone(next))
		return next.CheckCRC()
	})
	if err != nil && (b.lost == "" || !strings.Contains(err.Error(), string(b.lost))) {
		b.failf(p, "%s-%d is not whole: %v", t.Name, index, err)
	}
	return all, err == nil
}

// committed returns the records of batches that a read_committed consumer must get after a restore.
func (b *backups) committed(p *point.Point, partition point.Partition, batches []batch.Batch) []keyedRecord {
	records := b.w.check.resolve(batches, func(producerID int64) bool {
		b.noteIf(p.Commits(partition, producerID), pendingCommits)
		return p.Commits(partition, producerID)
	})
	return slices.DeleteFunc(records, func(r keyedRecord) bool { return r.offset < partition.Start })
}

func (b *backups) check(p *point.Point) {
	records, tableEnd := map[string][]keyedRecord{}, int64(0)
	for _, t := range p.Topics {
		for index, partition := range t.Partitions {
			b.noteShape(p, b.newest.Partition(t.ID, int32(index)), partition)
			records[t.Name] = append(records[t.Name], b.checkPartition(p, &t, int32(index))...)
		}
		if t.Name == tableTopic {
			tableEnd = t.Partitions[0].End
		}
	}
	for _, h := range p.Holds {
		if safe(h.Topic) {
			b.failf(p, "it has a hold for %s, which has lost nothing", h.Topic)
		}
	}
	if !p.ID.Atomic {
		return
	}
	for k, ends := range b.ends {
		end := p.Partition(k.topic.String(), k.partition).End
		if i := sort.Search(len(ends), func(i int) bool { return ends[i].end > end }); i < len(ends) && ends[i].at.Before(p.ID.Time()) {
			b.failf(p, "%s-%d ends at %d, but %d offsets were committed before its time", k.topic, k.partition, end, ends[i].end)
		}
	}
	offsets := groupOffsets(records[protocol.OffsetsTopic])
	if offsets[tableTopic] > tableEnd {
		b.failf(p, "the committed offset %d lacks its records, which end at %d", offsets[tableTopic], tableEnd)
	}
	b.checkTransactions(p, lastValues(records[ledgerTopic]), offsets)
}

func (b *backups) noteShape(p *point.Point, before, now point.Partition) {
	copied := now.CopiedMs > before.CopiedMs
	b.noteIf(copied && now.CopiedMs == p.ID.TimeMs, inlineCopies)
	b.noteIf(copied && now.CopiedMs < p.ID.TimeMs, laterCopies)
	for _, e := range now.Extents {
		if e.Object.TimeMs() == p.ID.TimeMs {
			b.noteIf(e.IsPage(), pagedExtents)
			b.noteIf(!e.IsPage() && !copied && e.Base < before.End, mergedExtents)
		}
	}
}

// checkPartition compares a partition with what was committed, and returns the records of a safe one.
func (b *backups) checkPartition(p *point.Point, t *point.Topic, index int32) []keyedRecord {
	c, k, partition := &b.w.check, key{t.UUID(), index}, t.Partitions[index]
	batches, whole := b.batches(b.open(), p, t, index)
	if !whole || strings.HasPrefix(t.Name, restoredPrefix) {
		return nil
	}
	if !b.w.compacted(t.Name) {
		b.checkSequence(p, t, index, batches)
	}
	if !safe(t.Name) {
		return nil
	}
	for _, next := range batches {
		c.each(next, func(offset int64, value string) { c.is(k, t.Name, offset, value) })
	}
	records := b.committed(p, partition, batches)
	if !b.w.compacted(t.Name) {
		b.w.tiers.checkStart(k, t.Name, partition.Start)
		return records
	}
	if b.isHistoryBehind(k, partition.End) {
		return records
	}
	history := b.history[k]
	history = history[:sort.Search(len(history), func(i int) bool { return history[i].BaseOffset() >= partition.End })]
	want := lastValues(c.resolve(history, func(producerID int64) bool { return p.Commits(partition, producerID) }))
	if got := lastValues(records); !maps.Equal(got, want) {
		b.failf(p, "the compacted %s-%d has the state %q at offset %d, want %q", t.Name, index, without(got, want), partition.End, without(want, got))
	}
	return records
}

// isHistoryBehind reports whether the checks may not have seen a partition's last committed records. They read no log
// of a broker that has survived a failed write, and its followers learn the high watermark later, if at all. The
// history stays behind after that broker has ended, until the partition has a leader again.
func (b *backups) isHistoryBehind(k key, end int64) bool {
	if history := b.history[k]; len(history) > 0 && history[len(history)-1].NextOffset() >= end {
		return false
	}
	topic, exists := b.w.check.newest.TopicByID(k.topic)
	if !exists {
		return false
	}
	p, _ := topic.Partition(k.partition)
	lacksLeader := p.Leader < 0 || b.w.node(p.Leader).inspectable() == nil
	return slices.ContainsFunc(p.Replicas, func(id protocol.NodeID) bool {
		n := b.w.node(id)
		return (!n.dead() && n.inspectable() == nil) || (lacksLeader && n.lastFailedLife.Load() > 0)
	})
}

// without returns the entries that another map lacks.
func without(all, other map[string]string) map[string]string {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(key, value string) bool { return other[key] == value })
	return all
}

// checkSequence requires batches to have all offsets, and to be from one history of the partition.
func (b *backups) checkSequence(p *point.Point, t *point.Topic, index int32, batches []batch.Batch) {
	next, starts := t.Partitions[index].Start, b.w.check.starts[key{t.UUID(), index}]
	for i, now := range batches {
		if now.BaseOffset() > next {
			break
		}
		if next = now.NextOffset(); i == 0 || batches[i-1].LeaderEpoch() == now.LeaderEpoch() {
			continue
		}
		if start, ok := starts[protocol.LeaderEpoch(now.LeaderEpoch())]; batches[i-1].LeaderEpoch() > now.LeaderEpoch() || ok && start < now.BaseOffset() {
			b.failf(p, "%s-%d joins two histories at offset %d", t.Name, index, now.BaseOffset())
		}
	}
	if end := t.Partitions[index].End; next != end {
		b.failf(p, "%s-%d has the offsets below %d, but ends at %d", t.Name, index, next, end)
	}
}

// groupOffsets returns the committed offset of each group, which has only one.
func groupOffsets(records []keyedRecord) map[string]int64 {
	offsets := map[string]int64{}
	for key, value := range lastValues(records) {
		var k kmsg.OffsetCommitKey
		var v kmsg.OffsetCommitValue
		if k.ReadFrom([]byte(key)) == nil && k.Version <= 1 && v.ReadFrom([]byte(value)) == nil {
			offsets[k.Group] = v.Offset
		}
	}
	return offsets
}

// checkTransactions requires each transaction to be whole, with its offset, or absent. Like a reader, a point may lack
// a part that its partition has aborted after an unclean election.
func (b *backups) checkTransactions(p *point.Point, values map[string]string, offsets map[string]int64) {
	ledger, img := &b.w.load.ledger, b.w.check.newest
	isPresent := func(w *write) bool { return values[w.value] != "" }
	isMissing := func(w *write) bool { return !isPresent(w) && !ledger.mayBeLost(img, w.txn, &w.part) }
	for _, producer := range ledger.producers {
		possibleOffsets := []int64{0}
		for _, t := range producer.txns {
			hasRecords, lacksRecords := slices.ContainsFunc(t.writes, isPresent), slices.ContainsFunc(t.writes, isMissing)
			switch {
			case hasRecords && lacksRecords:
				b.failf(p, "it has a part of a transaction: some records of %v", t)
			case hasRecords:
				ledger.outcome(t, true, "a recovery point has it")
			case lacksRecords || len(t.writes) == 0:
				if t.acked && t.ackedAt.Before(p.ID.Time()) {
					b.failf(p, "it lacks the transaction %v, which was acknowledged before its time", t)
				}
				continue
			}
			if t.hasOffset && hasRecords && !ledger.mayBeLost(img, t, &t.offset) {
				possibleOffsets = []int64{t.number}
			} else if t.hasOffset {
				possibleOffsets = append(possibleOffsets, t.number)
			}
		}
		if !slices.Contains(possibleOffsets, offsets[producer.id]) {
			b.failf(p, "it has a part of a transaction: the offset of %s is %d, but its records allow %d", producer.id, offsets[producer.id], possibleOffsets)
		}
	}
}

// awaitSettled requires an atomic point that equals the leaders' logs, and all earlier points and
// their objects to go.
func (b *backups) awaitSettled() {
	sinceMs := time.Now().UnixMilli()
	b.w.load.ledger.settle(func(*actor) string {
		if !b.newest.ID.Atomic || b.newest.ID.TimeMs < sinceMs {
			return fmt.Sprintf("there is no new atomic point: %v", b.newest.Flaws)
		}
		if wrong := b.garbage(sinceMs); wrong != "" {
			return wrong
		}
		return b.difference()
	})
	if keys := b.w.tiers.bucket.Conflicts(); len(keys) > 0 {
		b.w.failf("these keys have had two contents: %q", keys)
	}
}

// garbage names a point or an unused object from before a time.
func (b *backups) garbage(beforeMs int64) string {
	listed, err := b.open().Points(b.w.done)
	if err != nil || listed[len(listed)-1].TimeMs < beforeMs {
		return fmt.Sprintf("expired points stay: %v; holds: %v", err, b.newest.Holds)
	}
	objects, err := b.open().Objects(b.w.done)
	b.w.tiers.must(err)
	delete(objects, b.newest.Metadata.Object)
	for _, t := range b.newest.Topics {
		for _, partition := range t.Partitions {
			for _, e := range partition.Extents {
				extents, err := b.open().Expand(b.w.done, e, partition.From)
				b.w.tiers.must(err)
				for _, e := range append(extents, e) {
					delete(objects, e.Object)
				}
			}
		}
	}
	for o := range objects {
		if o.TimeMs() < beforeMs {
			return fmt.Sprintf("no point needs the object %s", o)
		}
	}
	return ""
}

// difference names a partition in which the newest point is not as the leader's log.
func (b *backups) difference() string {
	c := &b.w.check
	for topic := range c.newest.Topics() {
		t := b.newest.Topic(topic.ID.String())
		if t == nil || len(t.Partitions) != topic.NumPartitions() {
			return "the newest point lacks partitions of " + topic.Name
		}
		for p := range topic.Partitions() {
			if p.Leader < 0 || c.log(p.Leader, topic, p.ID) == nil {
				return t.Name + " has no leader"
			}
			log := c.log(p.Leader, topic, p.ID)
			want, err := c.contentFrom(key{topic.ID, p.ID}, log, t.Partitions[p.ID].Start)
			got, whole := b.batches(b.open(), b.newest, t, p.ID)
			if err != nil || !whole || t.Partitions[p.ID].End != log.LEO() || !b.w.compacted(t.Name) && !bytes.Equal(slices.Concat(got...), want) {
				return fmt.Sprintf("the newest point differs from the log of %s-%d: %v", t.Name, p.ID, err)
			}
		}
	}
	return ""
}
