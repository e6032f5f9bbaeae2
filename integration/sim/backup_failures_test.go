package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// backupScript drives a partition with a backup. The first broker leads it, and takes the points.
type backupScript struct{ tierScript }

type backupSetup struct {
	seed            uint64
	topic           string
	tiered, unclean bool
	objectBytes     int64
	segmentBytes    int32
	spares          int
}

// play runs a script with two replicas. Then the backup must equal the log, and no orphan may stay.
func (c backupSetup) play(t *testing.T, play func(s backupScript)) {
	inBubble(t, c.seed, func(d *driver) {
		w := d.addWorld(c.seed, mix{brokers: 2 + c.spares, controllers: 1, evidence: true, tiered: true, transactions: true, backup: true})
		defer w.end()
		w.backups.interval, w.backups.objectBytes, w.tiers.fixedSegmentBytes = 1009*time.Millisecond, c.objectBytes, max(c.segmentBytes, 100)
		s := backupScript{tierScript{&script{world: w, topic: c.topic, spares: c.spares}, w.node(2), w.node(3)}}
		configs := map[string]string{"remote.storage.enable": fmt.Sprint(c.tiered), "local.retention.bytes": "100", "unclean.leader.election.enable": fmt.Sprint(c.unclean)}
		if w.compacted(c.topic) {
			configs = map[string]string{"cleanup.policy": "compact"}
		}
		s.begin(configs)
		play(s)
		s.backups.awaitSettled()
		s.require(true, "")
	})
}

// awaitPoint returns a point that is later than the call.
func (s backupScript) awaitPoint(atomic bool) *point.Point {
	s.t.Helper()
	now := time.Now()
	s.await("there is a new point", func() bool { return s.backups.newest.ID.Atomic == atomic && s.backups.newest.ID.Time().After(now) })
	return s.backups.newest
}

// awaitBackup returns the partition in the next atomic point.
func (s backupScript) awaitBackup() point.Partition {
	s.t.Helper()
	return s.awaitPoint(true).Partition(s.key().topic.String(), 0)
}

// requireKept requires a point to outlast the delay.
func (s backupScript) requireKept(p *point.Point) {
	s.t.Helper()
	s.drive(4*deleteDelay, nil)
	s.require(s.backups.points[p.ID] != nil, "the last point with the records is deleted; holds: %v", s.backups.newest.Holds)
	s.backups.checkWhole(p)
}

// lose deletes an object, and waits until the coordinator has noticed that.
func (s backupScript) lose(o point.Object) {
	s.t.Helper()
	s.backups.lost = o
	s.tiers.must(s.tiers.direct.Delete(s.done, s.backups.open().DataKey(o)))
	s.await("the loss is counted", func() bool { return len(s.first.reported(problem.BackupObjectsLost)) > 0 })
}

// refusePuts fails the uploads whose keys contain a text.
func (s backupScript) refusePuts(text string) {
	s.tiers.bucket.SetHook(func(_ context.Context, r memstore.Request) error {
		if r.Op == memstore.Put && strings.Contains(r.Key, text) {
			return errors.New("access denied")
		}
		return nil
	})
}

// skip lets a long time pass while all nodes are down, which takes no steps.
func (s backupScript) skip(d time.Duration) {
	for _, n := range slices.Backward(s.nodes) {
		s.stop(n, "clean")
	}
	s.sleep(d)
	for _, n := range s.nodes {
		n.start()
	}
	s.awaitLeader()
	s.await("the replicas are in sync", s.well)
}

// put appends a record to the leader's log. An empty value makes it a tombstone.
func (s backupScript) put(opts batch.Options, key, value string) {
	s.t.Helper()
	log := s.logOf(s.awaitLeader())
	_, p := s.partition()
	_, err := log.AppendAsLeader(s.keyedBatch(opts, keyedRecord{key: key, value: value}), p.LeaderEpoch, storage.AppendOptions{Verified: true, Coordinator: opts.Control})
	s.require(err == nil, "append: %v", err)
}

// fill closes the active segment with records of one key.
func (s backupScript) fill() {
	for range 3 {
		s.put(batch.Options{}, "filler", strings.Repeat("x", 500))
	}
	s.await("the records are replicated", s.well)
}

// loseRecords elects a replica that lacks the last records, and returns the last point that has them.
func (s backupScript) loseRecords(atomic bool) *point.Point {
	leader, follower := s.awaitLeader(), s.first
	if leader == follower {
		follower = s.second
	}
	s.stop(follower, "clean")
	s.write("lost1 lost2")
	complete := s.awaitPoint(atomic)
	s.stop(leader, "clean")
	follower.start()
	for i := 0; i < 100 && s.leading() != follower; i++ {
		s.load.elect(s.topic, 0, true)
		s.drive(200*time.Millisecond, nil)
	}
	s.write("x y z")
	leader.start()
	s.await("the replicas are in sync", func() bool { _, p := s.partition(); return len(p.ISR) == 2 })
	s.awaitPoint(atomic)
	s.require(len(s.backups.newest.Holds) == 1, "the holds after a loss of records are %v", s.backups.newest.Holds)
	// The leader may take further points while it stops, and the hold names the last one.
	heldMs, topicID := s.backups.newest.Holds[0].PointMs, s.key().topic.String()
	for id, held := range s.backups.points {
		if id.TimeMs == heldMs && held.Partition(topicID, 0).End == complete.Partition(topicID, 0).End {
			return held
		}
	}
	s.require(false, "the held point of %d is gone, or lacks records of the point %s", heldMs, complete.ID)
	return nil
}

func TestBackupHoldsLostRecords(t *testing.T) {
	backupSetup{topic: "wild"}.play(t, func(s backupScript) {
		s.write("a b")
		s.requireKept(s.loseRecords(true))
		s.backups.releaseHolds()
	})
}

// An offline partition keeps all points partial, so both losses follow the same atomic point.
func TestBackupReleaseCoversNoLaterLoss(t *testing.T) {
	backupSetup{topic: "wild", spares: 1}.play(t, func(s backupScript) {
		spare := s.node(4)
		s.load.ask(s.first, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "offline", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(spare.id)}}},
		}}}, nil)
		s.awaitPoint(true)
		s.stop(spare, "clean")
		for range 2 {
			s.loseRecords(false)
			s.backups.releaseHolds()
			s.await("the hold has ended", func() bool { return len(s.backups.newest.Holds) == 0 })
		}
		spare.start()
	})
}

func TestBackupHoldsVanishedTopic(t *testing.T) {
	backupSetup{topic: "wild", tiered: true}.play(t, func(s backupScript) {
		s.write("a b c d")
		s.awaitPoint(true)
		last := s.awaitPoint(true)
		s.refusePuts(s.tiers.cluster().DeletedKey(s.key().topic))
		s.load.delete()
		s.requireKept(last)
		holds := s.backups.newest.Holds
		s.require(len(holds) == 1 && holds[0].Vanished, "the holds without a confirmed deletion are %v", holds)
		s.tiers.bucket.SetHook(nil)
		s.await("the topic's segments are deleted", func() bool { return s.tiers.unsettled() == "" })
	})
}

func TestBackupUploadsLostObjectAgain(t *testing.T) {
	for _, topic := range []string{"safe", tableTopic} {
		t.Run(topic, func(t *testing.T) {
			backupSetup{topic: topic, objectBytes: 200}.play(t, func(s backupScript) {
				for i := range 3 {
					s.put(batch.Options{}, fmt.Sprint(i), "value")
					s.await("the record is replicated", s.well)
					s.awaitBackup()
				}
				s.lose(s.awaitBackup().Extents[1].Object)
			})
		})
	}
}

func TestBackupReplacesPageWithLostObject(t *testing.T) {
	backupSetup{topic: "wild", objectBytes: 100}.play(t, func(s backupScript) {
		for i := range 70 {
			s.write(fmt.Sprint(i))
		}
		page := s.awaitBackup().Extents[0]
		extents, err := s.backups.open().Expand(s.done, page, 0)
		s.require(err == nil && page.IsPage(), "the first extent is no page: %v", err)
		s.lose(extents[len(extents)/2].Object)
	})
}

// A partition that is behind keeps the manifest of an earlier point, which later ones have replaced.
func TestBackupKeepsManifestsOfPartialPoints(t *testing.T) {
	backupSetup{topic: "safe", tiered: true}.play(t, func(s backupScript) {
		s.lead(s.second)
		s.write("a b c")
		s.awaitBackup()
		s.require(s.awaitBackup().Manifest != nil, "the point has no manifest")
		s.second.bucket().SetHook(func(_ context.Context, r memstore.Request) error {
			if strings.Contains(r.Key, "/backup/") {
				return errors.New("access denied")
			}
			return nil
		})
		s.awaitPoint(false)
		s.write("d e f")
		s.drive(2*deleteDelay, nil)
		s.second.bucket().SetHook(nil)
	})
}

func TestBackupAfterLongOutage(t *testing.T) {
	for _, objectBytes := range []int64{1 << 20, 200} {
		t.Run(fmt.Sprintf("objects of %d bytes", objectBytes), func(t *testing.T) {
			backupSetup{topic: tableTopic, objectBytes: objectBytes}.play(t, func(s backupScript) {
				hasKey := func() bool {
					content, _ := s.check.content(s.logOf(s.awaitLeader()))
					return bytes.Contains(content, []byte("doomed"))
				}
				s.put(batch.Options{}, "doomed", "value")
				s.await("the record is replicated", s.well)
				s.awaitBackup()
				s.refusePuts("/backup/")
				s.put(batch.Options{}, "doomed", "")
				s.fill()
				s.drive(15*time.Second, nil)
				s.require(hasKey(), "the cleaner has not waited for the backup")
				s.skip(time.Hour)
				s.drive(2*time.Second, nil)
				s.tiers.bucket.SetFaults(memstore.Faults{Down: true})
				s.await("the tombstone is removed", func() bool { return !hasKey() })
				s.tiers.bucket.SetHook(nil)
				s.tiers.heal()
				s.require(s.awaitBackup().CopiedMs > 0, "the log was not copied again")
			})
		})
	}
}

// A transaction that commits after the cut is aborted in the point, so the values that it replaces must be there.
func TestBackupKeepsValuesBelowOpenTransaction(t *testing.T) {
	backupSetup{topic: tableTopic}.play(t, func(s backupScript) {
		s.lead(s.second)
		s.put(batch.Options{}, "key", "old")
		s.put(batch.Options{Transactional: true, Producer: &batch.Producer{ID: 7}}, "key", "new")
		for range 6 {
			s.fill()
		}
		s.awaitBackup()
		s.net.gate = func(m *message) bool { return bytes.Contains(m.body, []byte(`"step":"write"`)) }
		s.await("a round has its high watermarks", func() bool { return len(s.net.gated) > 0 })
		marker := coordinator.MarkerRecord(true, 0)
		s.put(batch.Options{Transactional: true, Control: true, Producer: &batch.Producer{ID: 7, BaseSequence: -1}}, string(marker.Key), string(marker.Value))
		s.drive(3*time.Second, nil)
		s.open(false)
	})
}

func TestBackupMergesAfterSixHours(t *testing.T) {
	backupSetup{topic: "safe", objectBytes: 8 << 10}.play(t, func(s backupScript) {
		for _, value := range []string{"a", "b", "c"} {
			s.write(value)
			s.awaitBackup()
		}
		s.skip(5 * time.Hour)
		extents := s.awaitBackup().Extents
		s.require(len(extents) == 3 && extents[0].Shared, "the extents after five hours are %+v", extents)
		s.skip(time.Hour)
		extents = s.awaitBackup().Extents
		s.require(len(extents) == 1 && !extents[0].Shared, "the extents after six hours are %+v", extents)
	})
}

// A frozen coordinator writes its point after its successor has taken others, or even collected them.
func TestBackupWithTwoCoordinators(t *testing.T) {
	for _, frozen := range []time.Duration{0, 3 * deleteDelay} {
		t.Run(frozen.String(), func(t *testing.T) {
			backupSetup{topic: "safe"}.play(t, func(s backupScript) {
				s.write("a b")
				s.awaitBackup()
				s.write("c")
				late := make(chan string, 1)
				s.first.bucket().SetHook(func(_ context.Context, r memstore.Request) error {
					if r.Op == memstore.Put && strings.Contains(r.Key, "/points/") {
						s.first.bucket().SetHook(nil)
						s.first.bucket().Hold()
						late <- r.Key
					}
					return nil
				})
				s.await("the coordinator writes a point", func() bool { return len(late) > 0 })
				s.net.setPaused(s.first.id, true)
				s.require(s.awaitPoint(true).ID.Broker == s.second.id, "the second broker has not taken over")
				s.write("d")
				s.drive(frozen, nil)
				s.second.bucket().Hold() // It could otherwise collect the old point between two steps.
				s.first.bucket().Release()
				key := <-late
				s.await("the backup has a fork", func() bool { return len(s.tiers.list(key)) > 0 })
				s.second.bucket().Release()
				s.write("e")
				s.awaitPoint(true)
				s.setReachable(s.first, true, true)
				s.await("the first broker takes the points again", func() bool { return s.backups.newest.ID.Broker == s.first.id })
			})
		})
	}
}

// TestBackupHistories is TestTieredHistories with a backup. No point may join two histories.
func TestBackupHistories(t *testing.T) {
	for i := range uint64(*seeds+49) / 50 {
		seed := *firstSeed + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			setup := backupSetup{seed: seed, topic: "wild", tiered: seed%2 == 0, unclean: true, objectBytes: 200 << (seed % 5), segmentBytes: 250}
			setup.play(t, func(s backupScript) {
				s.write("a b c d")
				s.awaitBackup()
				for range 12 {
					s.shuffleBrokers(seed%3 == 1)
					s.useLeader(seed%3 == 0)
				}
				for _, n := range s.brokers() {
					s.setReachable(n, true, true)
					n.start()
				}
			})
		})
	}
}

// A restored partition's leader writes its fence, and then cannot read the backup for a time.
func TestBackupRestoreBorrowsAfterAFailedTakeover(t *testing.T) {
	backupSetup{topic: "wild", tiered: true, spares: 1}.play(t, func(s backupScript) {
		s.write("a b c d e f")
		s.awaitOffloaded(s.first)
		s.awaitBackup()
		from, p := s.backups.open(), s.awaitPoint(true)
		restored := s.backups.planRestore(from, p, p.Topic(s.key().topic.String()))
		restored.tiered = true
		origin, fenced := s.tiers.folder(s.key()).Prefix, new(atomic.Bool)
		s.tiers.bucket.SetHook(func(ctx context.Context, r memstore.Request) error {
			switch ofOrigin := strings.HasPrefix(r.Key, origin); {
			case r.Op == memstore.Put && !ofOrigin && strings.Contains(r.Key, "/manifests/") && !fenced.Swap(true):
				s.tiers.must(s.tiers.direct.Put(ctx, r.Key, objectstore.Bytes(nil)))
				return memstore.ErrInjected
			case r.Op == memstore.Get && ofOrigin && fenced.Load():
				return memstore.ErrInjected
			}
			return nil
		})
		restored.advance(nil)
		s.await("the leader has written its fence", fenced.Load)
		s.drive(deleteDelay, nil)
		s.tiers.bucket.SetHook(nil)
		s.load.ledger.settle(restored.advance)
		s.load.ledger.settle(restored.compare)
		topic, _ := s.check.newestImage().Topic(restored.name)
		segments := s.tiers.manifest(key{topic.ID, 0}).Segments
		s.require(len(segments) > 0 && segments[0].Restored, "the leader has loaded the tiered records instead of borrowing them: %+v", segments)
	})
}
