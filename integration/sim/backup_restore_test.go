package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

const restoredPrefix = "restored-"

// source is a copy of the bucket, which stands for that of another cluster.
func (b *backups) source() point.Backup {
	return point.Backup{Cluster: remote.Cluster{Store: b.w.tiers.source.Direct(), ID: protocol.UUID{0: 0x50, 15: 1}}}
}

// maybeSave copies the bucket, so that a point from the time of the faults can be restored later.
func (b *backups) maybeSave(p *point.Point) {
	if b.w.load.stopped || len(p.Committing) == 0 && b.saved != nil || b.w.rng.IntN(3) > 0 {
		return
	}
	s, to, from := b.w.tiers, b.source(), b.open().ID.String()
	for _, o := range s.list(from + "/") {
		s.must(to.Store.Put(b.w.done, to.ID.String()+strings.TrimPrefix(o.Key, from), objectstore.Bytes(s.get(o.Key))))
	}
	b.saved = p
}

// restoredTopic is a topic on its way back. It has neither retention nor compaction.
type restoredTopic struct {
	w          *world
	name       string
	origin     metadata.Origin
	tiered     bool
	partitions []*restoredPartition
}

// restoredPartition is what a consumer must get, and what it has got so far.
type restoredPartition struct {
	point.Partition
	want, got []keyedRecord
	position  int64
}

// restoreOne restores a point while leaders change.
func (b *backups) restoreOne() {
	w, from, p := b.w, b.source(), b.saved
	if p == nil || w.seed%5 == 0 {
		from, p = b.open(), b.newest
	}
	w.act(w.disturbRestore)
	topics := b.restore(from, p)
	if w.seed%3 == 0 && w.failure() == "" {
		b.restoreAgain(topics, func(t *restoredTopic) bool {
			return w.rng.IntN(2) == 0 && (t.tiered || w.tiered(strings.TrimPrefix(t.name, restoredPrefix)))
		})
	}
}

// restoreAgain restores restored topics from a new point. A consumer must get the same records as
// from those, so the model does not depend on that point.
func (b *backups) restoreAgain(earlier []*restoredTopic, tiered func(*restoredTopic) bool) (topics []*restoredTopic) {
	now := time.Now()
	b.w.load.ledger.settle(func(*actor) string {
		if !b.newest.ID.Atomic || !b.newest.ID.Time().After(now) {
			return fmt.Sprintf("no atomic point has the restored topics: %v", b.newest.Flaws)
		}
		return ""
	})
	if b.w.failure() != "" {
		return nil
	}
	from, p := b.open(), b.newest
	for _, e := range earlier {
		topic, _ := b.w.check.newestImage().Topic(e.name)
		t := b.planRestore(from, p, p.Topic(topic.ID.String()))
		t.tiered = tiered(e)
		for i, partition := range t.partitions {
			partition.want = e.partitions[i].want
		}
		topics = append(topics, t)
	}
	b.run(topics)
	return topics
}

// restore brings back all topics of a point under new names, as klamm backup restore does, and compares them.
func (b *backups) restore(from point.Backup, p *point.Point) (topics []*restoredTopic) {
	for _, t := range p.Topics {
		topics = append(topics, b.planRestore(from, p, &t))
	}
	b.run(topics)
	return topics
}

func (b *backups) run(topics []*restoredTopic) {
	w := b.w
	w.mix.stray = 0 // the point must not expire before its topics exist
	w.tiers.source.SetFaults(memstore.Faults{Delay: w.between(time.Millisecond, 40*time.Millisecond), LoseRequest: 0.002})
	for _, t := range topics {
		w.tracef("restore %s, tiered: %t, from %s", t.name, t.tiered, t.origin)
	}
	for _, step := range []func(*restoredTopic, *actor) string{(*restoredTopic).advance, (*restoredTopic).compare} {
		// A broker that disturbRestore has frozen repeatedly stays out of the ISRs during its hold.
		w.load.ledger.settleWithin(settlingLimit+longestHold, func(a *actor) (wrong string) {
			for _, t := range topics {
				if reason := step(t, a); reason != "" {
					wrong = t.name + ": " + reason
				}
			}
			return wrong
		})
		w.tiers.source.SetFaults(memstore.Faults{Down: true}) // a finished restore does not need it
	}
}

// withBorrowedCommits adds the records of committed transactions that a partition's manifest has. A partition that is
// behind can end before their markers, but its borrowed segments know the outcome.
func (b *backups) withBorrowedCommits(records []keyedRecord, partition point.Partition, batches []batch.Batch) []keyedRecord {
	for _, r := range b.w.check.resolve(batches, func(int64) bool { return true }) {
		w, isKnown := b.w.load.ledger.byValue[r.value]
		isBorrowed := partition.Start <= r.offset && r.offset < partition.From
		if isBorrowed && isKnown && w.txn.committed != "" && !slices.Contains(records, r) {
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b keyedRecord) int { return cmp.Compare(a.offset, b.offset) })
	return records
}

func (b *backups) planRestore(from point.Backup, p *point.Point, t *point.Topic) *restoredTopic {
	r := &restoredTopic{
		w: b.w, name: restoredPrefix + t.Name, tiered: b.w.tiered(t.Name) && b.w.rng.IntN(4) > 0,
		origin: metadata.Origin{Store: from.ID, Topic: t.UUID(), Point: p.ID.String(), State: metadata.RestoreLoading},
	}
	for index, partition := range t.Partitions {
		batches, _ := b.batches(from, p, t, int32(index))
		want := b.committed(p, partition, batches)
		if r.tiered && partition.Behind {
			want = b.withBorrowedCommits(want, partition, batches)
		}
		r.partitions = append(r.partitions, &restoredPartition{Partition: partition, want: want, position: partition.Start})
		b.noteIf(r.tiered && partition.Manifest != nil, borrowingLoads)
	}
	return r
}

// disturbRestore kills or stalls one broker at a time.
func (w *world) disturbRestore(a *actor) {
	for range 2 {
		a.sleep(50*time.Millisecond, 700*time.Millisecond)
		if a.ended {
			return
		}
		if n := w.load.anyBroker(); w.rng.IntN(3) == 0 {
			w.freeze()
		} else {
			n.kill(nil)
			w.restart(n)
		}
		for a.sleep(sessionTimeout, 2*sessionTimeout); !a.ended && w.check.missing() != ""; {
			a.sleep(100*time.Millisecond, 200*time.Millisecond)
		}
	}
}

// advance takes the command's next step, and returns what the restore waits for.
func (t *restoredTopic) advance(*actor) string {
	img := t.w.check.newestImage()
	topic, exists := img.Topic(t.name)
	switch origin := img.Origin(t.name); {
	case !exists:
		req := kmsg.CreateTopicsRequestTopic{
			Topic: t.name, NumPartitions: int32(len(t.partitions)), ReplicationFactor: int16(min(3, t.w.mix.brokers)),
			Configs: []kmsg.CreateTopicsRequestTopicConfig{
				{Name: "min.insync.replicas", Value: new("2")},
				{Name: "remote.storage.enable", Value: new(fmt.Sprint(t.tiered))},
				{Name: segmentBytesKey, Value: t.w.segmentBytes(t.name)},
			},
		}
		wire.Origin.Set(&req.UnknownTags, []byte(t.origin.String()))
		t.w.load.ask(t.w.load.anyBroker(), &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{req}}, nil)
		return "it is not created"
	case origin.State == metadata.RestoreLoading:
		for p := range topic.Partitions() {
			if wrong := t.loading(p); wrong != "" {
				return fmt.Sprintf("partition %d (%s) is not loaded: %s", p.ID, brief(p), wrong)
			}
		}
		origin.State = metadata.RestoreCopying
		req := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name}
		wire.Origin.Set(&req.UnknownTags, []byte(origin.String()))
		t.w.load.ask(t.w.load.anyBroker(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{req}}, nil)
		return "it is not open to clients"
	case origin.State == metadata.RestoreCopying:
		return "it is still copying"
	}
	return ""
}

func (t *restoredTopic) loading(p *metadata.Partition) string {
	if p.Leader < 0 || t.w.node(p.Leader).listens(protocol.BrokerListener) == 0 {
		return "no leader serves"
	}
	for _, restore := range t.w.node(p.Leader).remoteReport().Restores {
		for _, s := range restore.Partitions {
			if restore.Topic != t.name || s.Partition != p.ID || protocol.LeaderEpoch(s.LeaderEpoch) != p.LeaderEpoch {
				continue
			}
			if !s.Loaded {
				want := t.partitions[p.ID]
				return fmt.Sprintf("it is at offset %d of %d, %d, %d: %s", s.LogEndOffset, want.Start, want.From, want.End, s.Error)
			}
			t.w.backups.noteIf(p.LeaderEpoch > 0, movedLoads)
			return ""
		}
	}
	return "its leader has not begun"
}

// compare requires equal replicas, from which a read_committed consumer gets the point's records.
func (t *restoredTopic) compare(a *actor) string {
	topic, _ := t.w.check.newestImage().Topic(t.name)
	for p := range topic.Partitions() {
		r := t.partitions[p.ID]
		end, wrong := t.compareReplicas(topic, p)
		if wrong != "" {
			return fmt.Sprintf("partition %d (%s), with the offsets %d, %d, %d: %s", p.ID, brief(p), r.Start, r.From, r.End, wrong)
		}
		for r.position < end {
			req := fetchRequest(t.name, key{topic.ID, p.ID}, r.position, -1)
			req.IsolationLevel = 1
			resp, ok := a.call(t.w.node(p.Leader), req).(*kmsg.FetchResponse)
			if !ok || len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
				return fmt.Sprintf("a consumer of partition %d stays at offset %d of %d: %+v", p.ID, r.position, end, resp)
			}
			records, next := t.w.load.ledger.visible(t.name, resp.Topics[0].Partitions[0], r.position)
			records = slices.DeleteFunc(records, func(record keyedRecord) bool { return record.offset < r.position })
			r.got, r.position = append(r.got, records...), next
		}
		if !slices.Equal(r.got, r.want) {
			t.w.failf("a consumer of %s-%d gets\n%#v\nbut the point has\n%#v", t.name, p.ID, r.got, r.want)
		}
	}
	return ""
}

func (t *restoredTopic) compareReplicas(topic *metadata.Topic, p *metadata.Partition) (end int64, wrong string) {
	c, want := &t.w.check, t.partitions[p.ID]
	var longest []byte
	for i, id := range p.Replicas {
		log := c.log(id, topic, p.ID)
		if log == nil || p.Leader < 0 || !slices.Contains(p.ISR, id) {
			return 0, fmt.Sprintf("node %d is not in sync", id)
		}
		if log.LogStartOffset() != want.Start || log.LEO() < want.End || i > 0 && log.LEO() != end {
			return 0, fmt.Sprintf("node %d has the offsets from %d up to %d", id, log.LogStartOffset(), log.LEO())
		}
		local, err := c.content(log)
		if end = log.LEO(); len(local) > len(longest) {
			local, longest = longest, local
		}
		if err != nil || !bytes.HasSuffix(longest, local) {
			return 0, fmt.Sprintf("node %d has other batches: %v", id, err)
		}
	}
	return end, ""
}

// TestBackupOfARestoreIsRestored restores a topic three times, each time from a backup of the last
// result, tiered and untiered in every order. One producer ID writes to each, across segments.
func TestBackupOfARestoreIsRestored(t *testing.T) {
	const restores = 3
	for order := range uint64(1 << restores) {
		t.Run(fmt.Sprintf("tiered %03b", order), func(t *testing.T) {
			backupSetup{seed: *firstSeed + order, topic: "wild", tiered: true}.play(t, func(s backupScript) {
				last := &restoredTopic{name: s.topic, tiered: true, partitions: []*restoredPartition{{}}}
				for i := range restores {
					for _, commit := range []bool{s.rng.IntN(2) == 0, (i+int(order>>2))%2 == 0} {
						s.transactAcrossSegments(last, commit)
					}
					restored := s.backups.restoreAgain([]*restoredTopic{last}, func(*restoredTopic) bool { return order>>i&1 == 1 })
					s.require(len(restored) == 1, "the topic was not restored")
					last = restored[0]
				}
			})
		})
	}
}

// transactAcrossSegments adds a transaction to a topic and its model. Only its marker is not uploaded.
func (s backupScript) transactAcrossSegments(t *restoredTopic, commit bool) {
	topic, _ := s.check.newestImage().Topic(t.name)
	leader, epoch := s.leaderOf(t.name, 0)
	log, marker := s.check.log(leader.id, topic, 0), coordinator.MarkerRecord(commit, 0)
	start := log.LEO()
	for i, r := range []keyedRecord{{value: "a"}, {value: "b"}, {key: string(marker.Key), value: string(marker.Value)}} {
		opts := batch.Options{Transactional: true, Control: i == 2, Producer: &batch.Producer{ID: 7, Epoch: int16(start), BaseSequence: int32(i)}}
		if r.offset = start + int64(i); opts.Control {
			opts.Producer.BaseSequence = -1
		} else if commit {
			t.partitions[0].want = append(t.partitions[0].want, r)
		}
		_, err := log.AppendAsLeader(s.keyedBatch(opts, r), epoch, storage.AppendOptions{Verified: true, Coordinator: opts.Control})
		s.require(err == nil, "append: %v", err)
	}
	s.await("a point has the transaction", func() bool {
		in := s.backups.newest.Partition(topic.ID.String(), 0)
		return in.End == log.LEO() && (!t.tiered || in.From == in.End-1)
	})
}

// TestBackupRestoreIsInterrupted ends brokers within milliseconds of a leader's first change to its
// log, which the seeds of TestBackup rarely do. The log can start inside a batch, or be empty.
func TestBackupRestoreIsInterrupted(t *testing.T) {
	for i := range uint64(*seeds+19) / 20 {
		seed := *firstSeed + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			valueBytes := 1
			if seed%7 == 0 {
				valueBytes = 180_000 // the load takes several appends
			}
			backupSetup{seed: seed, segmentBytes: int32(100 + 3*valueBytes), topic: "wild", tiered: seed%2 == 0, spares: 1}.play(t, func(s backupScript) {
				for _, letter := range []string{"a", "b", "c", "d"} {
					r := keyedRecord{value: strings.Repeat(letter, valueBytes)}
					_, err := s.logOf(s.first).AppendAsLeader(s.keyedBatch(batch.Options{}, r, r, r), 0, storage.AppendOptions{})
					s.require(err == nil, "append: %v", err)
				}
				if s.rng.IntN(2) == 0 {
					s.put(batch.Options{Transactional: true, Producer: &batch.Producer{ID: 7}}, "", "open")
				}
				s.await("the records are replicated", s.well)
				topic, p := s.partition()
				s.tiers.deleteRecords(target{topic, p}, s.leo(s.first.id))
				s.awaitBackup()
				for _, n := range []*node{s.first, s.second} {
					n.must(s.logOf(n).Flush(s.leo(n.id))) // a power cut must spare the origin
				}
				s.act(s.interruptRestore)
				s.backups.restore(s.backups.open(), s.awaitPoint(true))
			})
		})
	}
}

func (s backupScript) interruptRestore(a *actor) {
	for name := restoredPrefix + s.topic; !a.ended; a.sleep(500*time.Microsecond, 2*time.Millisecond) {
		topic, _ := s.check.newestImage().Topic(name)
		leader, _ := s.leaderOf(name, 0)
		if leader == nil || s.check.log(leader.id, topic, 0) == nil || s.check.log(leader.id, topic, 0).LEO() == 0 {
			continue
		}
		a.sleep(0, time.Millisecond<<s.rng.IntN(10))
		all, how := s.rng.IntN(3) == 0, []string{"kill", "power cut"}[s.rng.IntN(2)]
		for _, n := range s.brokers() {
			if n == leader || all {
				s.stop(n, how)
				s.restart(n)
			}
		}
		return
	}
}
