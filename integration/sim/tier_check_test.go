package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// tiers is the bucket, and what the checks know of it.
type tiers struct {
	w              *world
	bucket, direct *memstore.Store
	source         *memstore.Store // has the backups of other clusters

	// Only scripts set these.
	fixedSegmentBytes int32
	misconfigured     *node // starts with wrongBucket
	wrongBucket       *memstore.Store
	removed           string // a key that the bucket has lost or damaged
	swapped           bool   // the bucket is another one

	// checks.mu guards these.
	partitions map[key]*tieredPartition
	timestamps map[string]time.Time // by value
	compared   map[string]bool      // keys of segments
	// seenDeleted has the broker processes that have applied each topic's deletion.
	seenDeleted map[protocol.UUID][]*life
	// savedDeleted has the deletions that a broker had saved when it ended.
	savedDeleted map[protocol.UUID]bool

	// written has the highest end offset that any disk has had in each partition of trimmedBySize.
	written   map[int32]int64
	writtenMu sync.Mutex // a leaf
}

// askedDeletion is a client's request to delete the records below an offset.
type askedDeletion struct {
	below int64
	at    time.Time
}

type tieredPartition struct {
	manifest  *remote.Manifest // the newest, or nil
	audited   time.Time
	deletions []askedDeletion
	// start is the highest log start offset that was seen.
	start int64
	// untieredIn has the leader epochs during which the topic's tiering was off.
	untieredIn map[protocol.LeaderEpoch]bool
}

func newTiers(w *world) *tiers {
	s := &tiers{w: w, bucket: memstore.New(), source: memstore.New(), wrongBucket: memstore.New(), partitions: map[key]*tieredPartition{}, timestamps: map[string]time.Time{}, compared: map[string]bool{}}
	s.direct, s.seenDeleted, s.savedDeleted = s.bucket.Direct(), map[protocol.UUID][]*life{}, map[protocol.UUID]bool{}
	s.written = map[int32]int64{}
	s.bucket.Seed(w.seed)
	s.heal()
	return s
}

func (s *tiers) of(k key) *tieredPartition {
	if s.partitions[k] == nil {
		s.partitions[k] = &tieredPartition{untieredIn: map[protocol.LeaderEpoch]bool{}}
	}
	return s.partitions[k]
}

func (s *tiers) noteTimestamp(value string, at time.Time) {
	s.w.check.mu.Lock()
	defer s.w.check.mu.Unlock()
	s.timestamps[value] = at
}

func (s *tiers) permitDeletion(k key, below int64) {
	s.w.check.mu.Lock()
	defer s.w.check.mu.Unlock()
	s.of(k).deletions = append(s.of(k).deletions, askedDeletion{below, time.Now()})
}

// wasAskedToDelete reports whether a client had asked to delete an offset by a time.
func (s *tiers) wasAskedToDelete(k key, offset int64, by time.Time) bool {
	return slices.ContainsFunc(s.of(k).deletions, func(d askedDeletion) bool { return offset < d.below && !d.at.After(by) })
}

// noteUntiered records the leader epochs of the topics whose tiering is off. The caller holds checks.mu.
func (s *tiers) noteUntiered(img *metadata.Image) {
	for topic := range img.Topics() {
		resource := metadata.Resource{Type: metadata.ResourceTopic, Name: topic.Name}
		if enabled, _ := img.Config(resource, "remote.storage.enable"); enabled != "false" {
			continue
		}
		for p := range topic.Partitions() {
			s.of(key{topic.ID, p.ID}).untieredIn[p.LeaderEpoch] = true
		}
	}
}

// noteDeletions finds the deletions that running brokers have applied since the last step.
func (s *tiers) noteDeletions() {
	for _, n := range s.w.brokers() {
		l := n.running()
		if l == nil || l.applied == l.broker.Image() {
			continue
		}
		before := l.applied
		l.applied = l.broker.Image()
		for topic := range cmp.Or(before, l.applied).Topics() {
			if _, exists := l.applied.TopicByID(topic.ID); !exists {
				s.seenDeleted[topic.ID] = append(s.seenDeleted[topic.ID], l)
			}
		}
	}
}

// noteSavedDeletions finds the deletions that an ending broker process leaves to its successor.
func (s *tiers) noteSavedDeletions(disk *vfs.Mem) {
	saved, _ := sidefile.DeletedTopics.Read(disk, root) // Without the file, nothing is saved.
	for id := range s.seenDeleted {
		s.savedDeleted[id] = s.savedDeleted[id] || strings.Contains(string(saved), id.String())
	}
}

// remembersDeletion reports whether a broker knows that a topic was deleted.
func (s *tiers) remembersDeletion(id protocol.UUID) bool {
	return s.savedDeleted[id] || slices.ContainsFunc(s.seenDeleted[id], func(l *life) bool { return l.n.running() == l })
}

// remoteReport returns what a serving broker tells klamm backup status. It is empty while the broker
// refuses clients, as one does that has lost touch with the cluster.
func (n *node) remoteReport() *remotereport.Report {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = req.MaxVersion()
	remotereport.Call.Ask(req, wire.Empty{})
	handle := n.running().apis[protocol.BrokerListener][req.Key()].Handle
	answer := handle(n.w.done, &server.Request{Key: req.Key(), Version: req.Version, Body: req, Conn: &server.Conn{}})
	resp, ok := answer.Response.(*kmsg.DescribeLogDirsResponse)
	if !ok {
		return new(remotereport.Report)
	}
	report, err := remotereport.Call.ReadIfAny(resp)
	n.w.tiers.must(err)
	return report
}

// noteAppend follows the log ends at the disks, because the checks cannot read a log whose broker is interrupted or has a failed disk.
func (s *tiers) noteAppend(_ *life, path string, data []byte) (end func()) {
	var partition int32
	if _, err := fmt.Sscanf(filepath.Base(filepath.Dir(path)), trimmedBySize+"-%d", &partition); err != nil {
		return func() {}
	}
	s.writtenMu.Lock()
	defer s.writtenMu.Unlock()
	for b, rest, err := batch.Next(data); err == nil; b, rest, err = batch.Next(rest) {
		s.written[partition] = max(s.written[partition], b.NextOffset())
	}
	return func() {}
}

func (s *tiers) writtenTo(partition int32) int64 {
	s.writtenMu.Lock()
	defer s.writtenMu.Unlock()
	return s.written[partition]
}

// mayBeGone reports whether deletion or retention can have removed an offset.
func (s *tiers) mayBeGone(k key, topic string, offset int64) bool {
	const maxBatchBytes = 80
	switch {
	case s.wasAskedToDelete(k, offset, time.Now()):
		return true
	case topic == trimmedBySize:
		return (s.writtenTo(k.partition)-offset)*maxBatchBytes >= retentionBytes
	}
	return topic == trimmedByAge && time.Since(s.timestampOf(k, offset)) >= retentionTime
}

// timestampOf returns the timestamp of a record, or zero if no check has seen that offset.
func (s *tiers) timestampOf(k key, offset int64) time.Time {
	return s.timestamps[s.w.check.seen[k][offset]]
}

// existedAt reports whether there is evidence that the records of a range were written by a time: a client had asked
// to delete them, or the last record that a check has seen is older.
func (s *tiers) existedAt(k key, from, to int64, at time.Time) bool {
	if s.wasAskedToDelete(k, to-1, at) {
		return true
	}
	for offset := to - 1; offset >= from; offset-- {
		if written := s.timestampOf(k, offset); !written.IsZero() {
			return written.Before(at)
		}
	}
	return false
}

func (s *tiers) checkStart(k key, topic string, start int64) {
	t := s.of(k)
	if t.start == 0 && start > 0 {
		s.w.check.trimmed++
	}
	for ; t.start < start; t.start++ {
		if !s.mayBeGone(k, topic, t.start) {
			s.w.failf("the log start offset of %s-%d has risen to %d, but offset %d is neither deleted nor expired", topic, k.partition, start, t.start)
		}
	}
}

func (s *tiers) cluster() remote.Cluster {
	id, _ := s.w.check.newest.RemoteStore()
	return remote.Cluster{Store: s.direct, Source: s.source.Direct(), ID: id}
}

func (s *tiers) folder(k key) remote.Partition { return s.cluster().Partition(k.topic, k.partition) }

func (s *tiers) must(err error) {
	if err != nil {
		s.w.failf("read the bucket: %v", err)
	}
}

func (s *tiers) list(prefix string) []objectstore.Object {
	objects, err := s.direct.List(s.w.done, objectstore.Query{Prefix: prefix})
	s.must(err)
	return objects
}

func (s *tiers) get(key string) []byte {
	body, err := s.direct.Get(s.w.done, key, 0, objectstore.ToEnd)
	if s.must(err); err != nil {
		return nil
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	s.must(err)
	return data
}

// manifest returns the newest manifest, or an empty one. Committed or not, a next leader would continue from it.
func (s *tiers) manifest(k key) *remote.Manifest {
	head, err := s.folder(k).Load(s.w.done, s.of(k).manifest)
	s.must(err)
	s.of(k).manifest = head.Manifest
	return cmp.Or(head.Manifest, &remote.Manifest{})
}

// step checks a partition's log start offsets, and at times that the bucket has what the replicas lack.
func (s *tiers) step(topic *metadata.Topic, p *metadata.Partition) {
	c, k := &s.w.check, key{topic.ID, p.ID}
	t, offloadedTo := s.of(k), int64(0)
	for _, id := range p.Replicas {
		if log := c.log(id, topic, p.ID); log != nil {
			s.checkStart(k, topic.Name, log.LogStartOffset())
			offloadedTo = max(offloadedTo, log.LocalLogStartOffset())
		}
	}
	if time.Since(t.audited) < time.Second || s.swapped {
		return
	}
	t.audited = time.Now()
	m := s.manifest(k)
	s.checkStart(k, topic.Name, m.LogStartOffset)
	s.checkObjects(k, topic.Name, m)
	if s.w.mix.diskErrors && m.End < offloadedTo && trimmed(topic.Name) {
		// The log start offset may have risen and moved back while no replica could be inspected.
		s.checkStart(k, topic.Name, offloadedTo)
	}
	if offloadedTo > t.start && safe(topic.Name) {
		if c.offloaded++; m.End < offloadedTo {
			s.w.failf("a replica of %s-%d begins at offset %d, but the manifest ends at %d", topic.Name, p.ID, offloadedTo, m.End)
		}
	}
	if keys := s.bucket.Conflicts(); len(keys) > 0 {
		s.w.failf("these keys have had two contents: %q", keys)
	}
}

// checkObjects requires a manifest's objects to exist, and to hold what clients and replicas have seen.
func (s *tiers) checkObjects(k key, topic string, m *remote.Manifest) {
	c, prefix, missing := &s.w.check, s.folder(k).Prefix, m.Names()
	for _, o := range append(s.list(prefix), objectstore.Object{Key: s.removed}) {
		delete(missing, strings.TrimPrefix(o.Key, prefix))
	}
	if len(missing) > 0 {
		s.w.failf("manifest %v of %s-%d names objects that do not exist: %v", m.ID, topic, k.partition, missing)
	}
	for _, segment := range m.Segments {
		if name := prefix + segment.LogName(); safe(topic) && !s.compared[name] && name != s.removed {
			s.compared[name] = true
			c.uploaded++
			c.each(s.get(name), func(offset int64, value string) { c.is(k, topic, offset, value) })
		}
	}
}

// continuesFromBucket reports whether the bucket can have supplied the records below an offset to
// an unclean leader that was serving already.
func (c *checks) continuesFromBucket(topic *metadata.Topic, p *metadata.Partition, offset int64) bool {
	return c.w.tiered(topic.Name) && !safe(topic.Name) && p.UncleanEpoch > 0 && offset <= c.w.tiers.manifest(key{topic.ID, p.ID}).End
}

// highestStart is where all replicas have records. A follower can apply retention before its leader.
func (s *tiers) highestStart(topic *metadata.Topic, p *metadata.Partition) (start int64) {
	for _, id := range p.Replicas {
		if log := s.w.check.log(id, topic, p.ID); log != nil {
			start = max(start, log.LogStartOffset())
		}
	}
	return start
}

func (s *tiers) highestLEO(topic *metadata.Topic, p *metadata.Partition) (leo int64) {
	for _, id := range p.Replicas {
		if log := s.w.check.log(id, topic, p.ID); log != nil {
			leo = max(leo, log.LEO())
		}
	}
	return leo
}

// mayLackEpochs reports whether a log is a follower's whose start can have moved back over remote records. It learns
// their epochs when it leads or deletes segments. The start moves back when tiering is turned off and on, and when a
// broker is killed after it has saved its epochs but not yet the start that retention has raised.
func (c *checks) mayLackEpochs(k key, log *storage.Log) bool {
	topic, _ := c.newest.TopicByID(k.topic)
	p, _ := topic.Partition(k.partition)
	hasRestarted := slices.ContainsFunc(c.w.brokers(), func(n *node) bool { return n.lives > 1 && c.log(n.id, topic, p.ID) == log })
	canMoveBack := !safe(topic.Name) || (trimmed(topic.Name) && hasRestarted)
	return canMoveBack && p.Leader >= 0 && c.log(p.Leader, topic, p.ID) != log
}

// contentFrom returns a replica's batches in both tiers, from an offset or its log start offset on.
func (c *checks) contentFrom(k key, log *storage.Log, from int64) (all []byte, _ error) {
	local, err := c.content(log)
	if err != nil || !c.w.mix.tiered {
		return local, err
	}
	s, next, localStart := c.w.tiers, max(from, log.LogStartOffset()), log.LocalLogStartOffset()
	for _, segment := range s.manifest(k).Between(next, localStart) {
		for _, b := range c.batches(s.get(s.folder(k).Prefix + segment.LogName())) {
			if b.BaseOffset() <= next && next < min(b.NextOffset(), segment.End, localStart) {
				if epoch := log.EpochFor(next); epoch != protocol.LeaderEpoch(b.LeaderEpoch()) && !(epoch < 0 && c.mayLackEpochs(k, log)) {
					return nil, fmt.Errorf("offset %d has leader epoch %d, and %d in the bucket", next, epoch, b.LeaderEpoch())
				}
				all, next = append(all, b...), b.NextOffset()
			}
		}
	}
	if next < localStart {
		return nil, fmt.Errorf("offset %d is in neither tier; the local log starts at %d", next, localStart)
	}
	for _, b := range c.batches(local) {
		if b.NextOffset() > next {
			all = append(all, b...)
		}
	}
	return all, nil
}

// remoteGrace is longer than a failure lasts before a broker reports it.
const remoteGrace = 3500 * time.Millisecond

// awaitSettled requires all closed segments to be uploaded, and all other objects to go. It looks
// twice, so that a task that keeps failing has become a problem.
func (s *tiers) awaitSettled() {
	s.w.load.ledger.settle(func(a *actor) string {
		if wrong := s.wrong(); wrong != "" {
			return wrong
		}
		a.sleep(remoteGrace, remoteGrace+time.Millisecond)
		return s.wrong()
	})
}

func (s *tiers) wrong() string {
	if wrong := s.w.check.missing(); wrong != "" {
		return wrong
	}
	return s.unsettled()
}

func (s *tiers) unsettled() string {
	var unknown []string // the messages about unknown topics
	for _, n := range s.w.brokers() {
		if n.listens(protocol.BrokerListener) == 0 {
			return fmt.Sprintf("node %d does not serve", n.id)
		}
		report := n.remoteReport()
		if report.URL == "" {
			return fmt.Sprintf("node %d refuses clients", n.id)
		}
		for _, p := range report.Partitions {
			if p.LagSegments != 0 {
				return fmt.Sprintf("node %d has not uploaded all closed segments: %+v", n.id, p)
			}
		}
		for _, p := range n.running().problems() {
			switch {
			case p.Kind == problem.RemoteTopicUnknown:
				unknown = append(unknown, p.Message)
			case strings.HasPrefix(string(p.Kind), "remote_"):
				return p.Message
			}
		}
	}
	needed := map[string]bool{}
	for topic := range s.w.check.newest.Topics() {
		for p := range topic.Partitions() {
			k := key{topic.ID, p.ID}
			m, prefix := s.manifest(k), s.folder(k).Prefix
			needed[prefix+m.ID.ManifestName()] = true
			for name := range m.Names() {
				needed[prefix+name] = true
			}
			// A leader can end, or tiering can be turned off, between a claim and its commit. Only a later commit removes
			// that empty object, and a leader without a segment to upload commits nothing.
			lastAbandoned := p.LeaderEpoch - 1
			if s.of(k).untieredIn[p.LeaderEpoch] {
				lastAbandoned = p.LeaderEpoch
			}
			for epoch := m.ID.Epoch; epoch <= max(m.ID.Epoch, lastAbandoned); epoch++ {
				for _, o := range s.list(fmt.Sprintf("%swriters/%d.", prefix, epoch)) {
					needed[o.Key] = true
				}
			}
			// An empty leader keeps the fences of a partition that has no manifest.
			if m.ID == (remote.ID{}) && s.highestLEO(topic, p) == 0 {
				for _, o := range s.list(prefix) {
					needed[o.Key] = o.Size == 0
				}
			}
		}
	}
	// If all brokers have missed a deletion, or have ended before they could save it, health reports the objects, and they wait for an operator.
	// With disk errors, a broker can fail to save a deletion, and then skip its record with a snapshot of the metadata.
	for id := range s.w.check.deleted {
		if (!s.remembersDeletion(id) || s.w.mix.diskErrors) && strings.Contains(fmt.Sprint(unknown), id.String()) {
			for _, o := range s.list(s.cluster().TopicPrefix(id)) {
				needed[o.Key] = true
			}
		}
	}
	for _, o := range s.list(s.cluster().ID.String() + "/topics/") {
		if !needed[o.Key] {
			return fmt.Sprintf("no manifest names %s; unknown topics: %v", o.Key, unknown)
		}
	}
	return ""
}

// checkReaders requires a consumer to get every batch from the log start offset on.
func (s *tiers) checkReaders() {
	for topic := range s.w.check.newestImage().Topics() {
		for p := range topic.Partitions() {
			if s.w.tiered(topic.Name) {
				var position int64
				s.w.load.ledger.settle(func(a *actor) string { return s.readOn(a, topic, p.ID, &position) })
			}
		}
	}
}

func (s *tiers) readOn(a *actor, topic *metadata.Topic, partition int32, position *int64) (wrong string) {
	c, k := &s.w.check, key{topic.ID, partition}
	if _, exists := c.newestImage().TopicByID(topic.ID); !exists {
		return "" // a late request has deleted it
	}
	leader, _ := s.w.leaderOf(topic.Name, partition)
	if leader == nil || c.log(leader.id, topic, partition) == nil {
		return topic.Name + " has no leader"
	}
	log := c.log(leader.id, topic, partition)
	*position = max(*position, log.LogStartOffset())
	want, err := c.contentFrom(k, log, *position)
	for err == nil && len(want) > 0 {
		resp, ok := a.call(leader, fetchRequest(topic.Name, k, *position, -1)).(*kmsg.FetchResponse)
		if !ok {
			return "a fetch has timed out"
		}
		p := resp.Topics[0].Partitions[0]
		if want, ok = bytes.CutPrefix(want, p.RecordBatches); !ok || len(p.RecordBatches) == 0 {
			return fmt.Sprintf("a consumer of %s-%d gets other records or none at offset %d: %v", topic.Name, partition, *position, protocol.Error(p.ErrorCode))
		}
		batches := c.batches(p.RecordBatches)
		*position = batches[len(batches)-1].NextOffset()
	}
	if err != nil {
		return fmt.Sprintf("read %s-%d: %v", topic.Name, partition, err)
	}
	return ""
}
