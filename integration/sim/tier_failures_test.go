package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// tierScript drives a tiered partition.
type tierScript struct {
	*script
	first, second *node
}

// playTiered has two brokers. Each batch fills a segment, and a replica keeps the last two.
func playTiered(t *testing.T, topic string, play func(s tierScript)) {
	tierSetup{seed: 1, brokers: 2, segmentBytes: 100, bucket: workingBucket}.play(t, topic, play)
}

type tierSetup struct {
	seed         uint64
	brokers      int
	segmentBytes int32
	bucket       memstore.Faults
}

// play runs a script. Then the replicas must be equal and readable, and no orphan may stay.
func (c tierSetup) play(t *testing.T, topic string, play func(s tierScript)) {
	inBubble(t, c.seed, func(d *driver) {
		w := d.addWorld(c.seed, mix{brokers: c.brokers, controllers: 1, evidence: true, tiered: true})
		defer w.end()
		w.tiers.fixedSegmentBytes = c.segmentBytes
		w.tiers.bucket.SetFaults(c.bucket)
		s := tierScript{&script{world: w, topic: topic}, w.node(2), w.node(3)}
		s.begin(map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "100", "unclean.leader.election.enable": fmt.Sprint(!safe(topic))})
		play(s)
		s.await("the replicas are in sync", s.well)
		s.load.ledger.settle(func(*actor) string { return s.tiers.unsettled() })
		s.check.finalPartition(s.partition())
		s.tiers.checkReaders()
		s.require(true, "")
	})
}

// require ends the test unless a condition and all invariants hold.
func (s tierScript) require(holds bool, format string, args ...any) {
	s.t.Helper()
	if !holds {
		s.failf(format, args...)
	}
	if s.failure() != "" {
		s.t.FailNow() // inBubble reports the failure.
	}
}

func (s tierScript) await(what string, holds func() bool) {
	s.t.Helper()
	s.until(what, holds)
	s.require(true, "")
}

func (s tierScript) awaitLeader() *node {
	s.t.Helper()
	s.await("a leader serves", func() bool { return s.leading() != nil && s.leading().listens(protocol.BrokerListener) > 0 })
	return s.leading()
}

func (s tierScript) logOf(n *node) *storage.Log {
	t, _ := s.partition()
	return s.check.log(n.id, t, 0)
}

func (s tierScript) write(values string) {
	s.t.Helper()
	for value := range strings.FieldsSeq(values) {
		s.awaitLeader()
		f := s.produce(value, -1)
		s.await(value+" is acknowledged", func() bool { return s.outcome(value, f) == "acknowledged" })
	}
}

func (s tierScript) awaitOffloaded(nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		s.await("the closed segments are remote", func() bool {
			log := s.logOf(n)
			return log != nil && log.LocalLogStartOffset() >= log.LEO()-2 && s.tiers.manifest(s.key()).End == log.LEO()-1
		})
	}
}

// fetch reads once with read_committed.
func (s tierScript) fetch(offset int64) kmsg.FetchResponseTopicPartition {
	s.t.Helper()
	req, c := fetchRequest(s.topic, s.key(), offset, -1), s.connect(s.awaitLeader())
	defer func() { _ = c.Close() }()
	req.IsolationLevel, req.MaxWaitMillis = 1, 1000
	f := s.fly(c, req, clientTimeout)
	s.await("a fetch returns", func() bool { resp, _ := f.landed(); return resp != nil })
	resp, _ := f.landed()
	return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// expect requires the values that a read_committed consumer gets from the whole log.
func (s tierScript) expect(want string) {
	s.t.Helper()
	var got []string
	log, deadline := s.logOf(s.awaitLeader()), time.Now().Add(time.Minute)
	for offset := log.LogStartOffset(); offset < log.LEO(); s.drive(50*time.Millisecond, nil) {
		p := s.fetch(offset)
		s.require(time.Now().Before(deadline) && protocol.Error(p.ErrorCode) != protocol.ErrOffsetOutOfRange,
			"a consumer stays at offset %d after %q: %v, last stable offset %d", offset, got, protocol.Error(p.ErrorCode), p.LastStableOffset)
		for _, b := range s.check.batches(p.RecordBatches) {
			aborted := slices.ContainsFunc(p.AbortedTransactions, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool { return t.ProducerID == b.ProducerID() })
			if offset = b.NextOffset(); !aborted && !b.IsControl() {
				got = append(got, s.check.keyedRecords(b)[0].value)
			}
		}
	}
	s.require(strings.Join(got, " ") == want, "a consumer gets %q, want %q", got, want)
}

// awaitStorageError requires fetches to be empty until they fail with KAFKA_STORAGE_ERROR.
func (s tierScript) awaitStorageError(offset int64) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		p := s.fetch(offset)
		if protocol.Error(p.ErrorCode) == protocol.ErrKafkaStorageError {
			return
		}
		s.require(p.ErrorCode == 0 && len(p.RecordBatches) == 0 && time.Now().Before(deadline), "a fetch gets %d bytes and %v", len(p.RecordBatches), protocol.Error(p.ErrorCode))
	}
}

// transact appends a transaction of one record and its marker, without a coordinator.
func (s tierScript) transact(value string, commit bool) {
	_, p := s.partition()
	marker := coordinator.MarkerRecord(commit, 0)
	for i, r := range []batch.Record{{Value: []byte(value)}, {Key: marker.Key, Value: marker.Value}} {
		b := batch.NewBuilder(batch.Options{Transactional: true, Control: i == 1, Producer: &batch.Producer{ID: 7, BaseSequence: int32(-i)}})
		r.Timestamp = time.Now().UnixMilli()
		b.Append(r)
		data, err := b.Build()
		if err == nil {
			_, err = s.logOf(s.leading()).AppendAsLeader(data, p.LeaderEpoch, storage.AppendOptions{Verified: true, Coordinator: i == 1})
		}
		s.require(err == nil, "append: %v", err)
	}
	s.await("the transaction is replicated", s.well)
}

// restartAll cuts the power of both brokers, and may replace their disks.
func (s tierScript) restartAll(wipe bool) {
	for _, n := range s.brokers() {
		if n.cutPower(); wipe {
			n.wipe()
		}
	}
	s.drive(2*sessionTimeout, nil)
	s.first.start()
	s.second.start()
}

func (s tierScript) bucketDown() { s.tiers.bucket.SetFaults(memstore.Faults{Down: true}) }

func TestTieredAllDisksLost(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first)
		s.bucketDown()
		for _, wipe := range []bool{true, false} {
			s.restartAll(wipe)
			s.drive(time.Minute, nil)
			s.require(s.leading() == nil, "an empty leader serves without the bucket")
		}
		s.tiers.heal()
		s.write("e f")
		s.expect("a b c e f")
	})
}

// The last uploaded segment ends within a transaction, and its marker is lost.
func TestTieredTransactionOutlivesItsMarker(t *testing.T) {
	losses := map[string]func(s tierScript){
		"all disks": func(s tierScript) { s.restartAll(true) },
		"all disks, then power": func(s tierScript) {
			s.restartAll(true)
			s.awaitLeader()
			s.restartAll(false)
		},
		"power": func(s tierScript) { s.restartAll(false) },
	}
	for name, lose := range losses {
		for commit, want := range map[bool]string{true: "a b t c", false: "a b c"} {
			t.Run(fmt.Sprintf("%s, commit=%t", name, commit), func(t *testing.T) {
				playTiered(t, "wild", func(s tierScript) {
					s.write("a b")
					s.transact("t", commit)
					s.awaitOffloaded(s.first, s.second)
					lose(s)
					s.write("c")
					s.expect(want)
				})
			})
		}
	}
}

// leaveSecondBehind stops both brokers. The second has a and b, and the bucket a to e.
func (s tierScript) leaveSecondBehind() {
	s.write("a b")
	s.stop(s.second, "clean")
	s.write("c d e f")
	s.awaitOffloaded(s.first)
	s.first.kill(nil)
}

func TestTieredUncleanLeaderContinuesFromTheBucket(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.leaveSecondBehind()
		s.second.start()
		s.write("x")
		s.first.start()
		s.expect("a b c d e x")
	})
}

func TestTieredUncleanLeaderWithoutTheBucket(t *testing.T) {
	for written, want := range map[string]string{"": "a b c d e", "x": "a b x", "u v w x y z": "a b u v w x y z"} {
		t.Run("writes "+written, func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.leaveSecondBehind()
				s.second.bucket().SetFaults(memstore.Faults{Down: true})
				s.second.start()
				s.expect("a b")
				s.write(written)
				// The follower reaches the bucket, which has other records at its offsets.
				s.first.start()
				s.await("the replicas are in sync", s.well)
				s.drive(5*time.Second, nil)
				s.require(s.logOf(s.first).LocalLogStartOffset() <= 2, "the follower has removed records that the bucket lacks")
				s.second.bucket().SetFaults(memstore.Faults{})
				s.drive(2*deleteDelay, nil)
				s.expect(want)
				s.require(written == "" || len(s.tiers.manifest(s.key()).Abandoned) == 3, "the overwritten segments are not kept")
			})
		})
	}
}

// Two unclean leaders write without the bucket. The second has offloaded what the first has overwritten.
func TestTieredLeaderReclaimsItsOverwrittenSegments(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.leaveSecondBehind()
		leadWithoutBucket := func(n *node, values string) {
			n.bucket().SetFaults(memstore.Faults{Down: true})
			n.start()
			s.write(values)
			n.bucket().SetFaults(memstore.Faults{})
			s.awaitOffloaded(n)
		}
		leadWithoutBucket(s.second, "u v w x y")
		s.expect("a b u v w x y")
		s.second.kill(nil)
		leadWithoutBucket(s.first, "g")
		s.expect("a b c d e f g")
		s.second.start()
	})
}

func TestTieredOffAndOnWhileABrokerIsDown(t *testing.T) {
	for _, alone := range []bool{false, true} {
		t.Run(fmt.Sprintf("it returns alone=%t", alone), func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.write("a b c d")
				s.awaitOffloaded(s.first, s.second)
				s.stop(s.second, "clean")
				topic, p := s.partition()
				s.tiers.setTiering(s.first, target{topic, p}, false)
				s.await("only a manifest and its claim are left", func() bool { return len(s.tiers.list(s.tiers.folder(s.key()).Prefix)) == 2 })
				s.expect("c d")
				s.tiers.setTiering(s.first, target{topic, p}, true)
				s.write("e f g")
				s.awaitOffloaded(s.first)
				want := "c d e f g"
				if s.second.start(); alone {
					want = "c d e f"
				} else {
					s.await("the replicas are in sync", s.well)
				}
				s.first.kill(nil)
				s.expect(want)
				s.first.start()
			})
		})
	}
}

// The second leader overwrites the released offsets, so the manifest no longer says that they were released.
func TestTieredReleaseSurvivesACrashOfTheLeader(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		s.second.cutPower()
		s.second.wipe()
		s.write("e")
		s.awaitOffloaded(s.first)
		topic, p := s.partition()
		s.tiers.setTiering(s.first, target{topic, p}, false)
		s.await("the remote records are released", func() bool { return s.tiers.manifest(s.key()).Released > 0 })
		s.first.kill(nil)

		s.second.start()
		s.write("x")
		s.tiers.setTiering(s.second, target{topic, p}, true)
		s.await("the manifest is cut", func() bool { return s.tiers.manifest(s.key()).Released == 0 })
		s.second.kill(nil)

		s.first.start()
		s.expect("d e")
		s.second.start()
	})
}

func TestTieredWrongBucket(t *testing.T) {
	playTiered(t, "safe", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		s.stop(s.first, "clean")
		s.tiers.misconfigured = s.first
		s.first.start()
		s.await("the replicas are in sync", s.well)
		s.lead(s.first)
		s.write("e f g h")
		s.awaitStorageError(0)
		s.require(s.tiers.wrongBucket.Counts().Puts == 0, "the leader has written to the wrong bucket")
		s.stop(s.first, "clean")
		s.tiers.misconfigured = nil
		s.first.start()
		s.expect("a b c d e f g h")
	})
}

// A broker with the lowest ID and an empty disk knows only from the metadata that the store is not new.
func TestTieredWrongBucketOfAWipedBroker(t *testing.T) {
	playTiered(t, "safe", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		s.stop(s.first, "clean")
		s.first.wipe()
		s.tiers.misconfigured = s.first
		s.first.start()
		s.drive(10*time.Second, nil)
		wiped, _ := s.check.newestImage().Broker(s.first.id)
		s.require(!wiped.Fenced, "the wiped broker, which has the lowest ID, is fenced, and so does not sweep")
		s.require(s.tiers.wrongBucket.Counts().Puts == 0, "the broker has written to the wrong bucket")
		s.stop(s.first, "clean")
		s.tiers.misconfigured = nil
		s.first.start()
		s.expect("a b c d")
	})
}

// The bucket is down from the start, so the brokers create the marker after the loss of their logs.
func TestTieredNewBucketAfterAPowerLoss(t *testing.T) {
	tierSetup{seed: 1, brokers: 2, segmentBytes: 100, bucket: memstore.Faults{Down: true}}.play(t, "wild", func(s tierScript) {
		s.write("a")
		s.restartAll(false)
		s.drive(10*time.Second, nil)
		s.tiers.heal()
		s.write("b c d")
		s.awaitOffloaded(s.first)
	})
}

func TestTieredLostObject(t *testing.T) {
	playTiered(t, "safe", func(s tierScript) {
		lose := func(segment int) []byte {
			s.tiers.removed = s.tiers.folder(s.key()).Prefix + s.tiers.manifest(s.key()).Segments[segment].LogName()
			data := s.tiers.get(s.tiers.removed)
			s.tiers.must(s.tiers.direct.Delete(s.done, s.tiers.removed))
			return data
		}
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		lose(2) // its record is still local
		s.write("e f")
		s.awaitOffloaded(s.first, s.second)
		data := lose(0)
		s.awaitStorageError(0)
		named := fmt.Sprint(s.first.reported(problem.RemoteUnreadable))
		s.require(strings.Contains(named, s.tiers.removed), "the status does not name the key: %s", named)
		s.tiers.must(s.tiers.direct.Put(s.done, s.tiers.removed, objectstore.Bytes(data)))
		s.expect("a b c d e f")
	})
}

func TestTieredUnavailableBucket(t *testing.T) {
	for name, faults := range map[string]memstore.Faults{"hangs": {Hang: 1}, "is down": {Down: true}, "is overloaded": {SlowDown: 1}} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, "safe", func(s tierScript) {
				s.write("a b c d")
				s.awaitOffloaded(s.first, s.second)
				s.tiers.bucket.SetFaults(faults)
				s.awaitStorageError(0)
				s.stop(s.first, "clean")
				s.write("e f g")
				s.first.start()
				s.await("the replicas are in sync", s.well)
				s.require(len(s.fetch(2).RecordBatches) > 0, "local records are not served")
				deleted := s.deleteRecords("1")
				s.require(strings.HasPrefix(deleted, "low watermark 1,"), "DeleteRecords returns %s", deleted)
				s.tiers.heal()
				s.expect("b c d e f g")
			})
		})
	}
}

// A consumer waits for a slow segment, while the bucket refuses the one after it.
func TestTieredFailedReadAheadIsNotRepeatedAtOnce(t *testing.T) {
	playTiered(t, "safe", func(s tierScript) {
		s.write("a b c d e f")
		s.awaitOffloaded(s.first)
		const outageRequests = 100
		var refused atomic.Int32
		s.first.bucket().SetHook(func(ctx context.Context, r memstore.Request) error {
			switch name := path.Base(r.Key); {
			case r.Op != memstore.Get:
			case strings.HasPrefix(name, fmt.Sprintf("%020d.", 1)) && strings.HasSuffix(name, ".log"):
				wait.Sleep(ctx, 800*time.Millisecond)
			case strings.HasPrefix(name, fmt.Sprintf("%020d.", 2)) && refused.Add(1) < outageRequests:
				return memstore.ErrInjected
			}
			return nil
		})
		for offset := range int64(2) {
			s.require(len(s.fetch(offset).RecordBatches) > 0, "a consumer gets no record at offset %d", offset)
		}
		s.require(refused.Load() > 0 && refused.Load() <= 2, "the leader has requested the next segment %d times, want once or twice", refused.Load())
		s.first.bucket().SetHook(nil)
		s.expect("a b c d e f")
	})
}

// A leader freezes while it writes a manifest, and resumes after its successor has taken over.
func TestTieredFrozenLeader(t *testing.T) {
	playTiered(t, "safe", func(s tierScript) {
		s.write("a b c")
		s.awaitOffloaded(s.first)
		bucket, frozen := s.first.bucket(), new(atomic.Bool)
		bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op == memstore.Put && strings.Contains(r.Key, "/manifests/") && !frozen.Swap(true) {
				bucket.Hold()
			}
			return nil
		})
		s.write("d e f")
		s.await("the leader writes a manifest", frozen.Load)
		s.net.setPaused(s.first.id, true)
		s.await("the follower leads", func() bool { return s.leading() == s.second })
		s.write("g")
		s.awaitOffloaded(s.second)
		deletes, start := bucket.Counts().Deletes, s.logOf(s.first).LocalLogStartOffset()
		bucket.Release()
		s.drive(3*deleteDelay, nil)
		s.require(bucket.Counts().Deletes == deletes && s.logOf(s.first).LocalLogStartOffset() == start, "the former leader has deleted something")
		s.net.setPaused(s.first.id, false)
		s.net.reopen()
		s.expect("a b c d e f g")
	})
}

// Several consumers need the same block, so all but one wait for another's download.
func TestTieredOutageReachesAllReadersOfABlock(t *testing.T) {
	// The index stays readable, as if it were cached.
	t.Run("the bucket fails", func(t *testing.T) {
		playReadersOfABlock(t, func(key string) bool { return !strings.HasSuffix(key, ".meta") })
	})
	t.Run("only the segment fails", func(t *testing.T) {
		playReadersOfABlock(t, func(key string) bool { return strings.HasSuffix(key, ".log") })
	})
}

func playReadersOfABlock(t *testing.T, fails func(key string) bool) {
	tierSetup{seed: 1, brokers: 2, segmentBytes: 1200, bucket: workingBucket}.play(t, "safe", func(s tierScript) {
		const readers, values = 8, "a b c d e f g h i j k l m n o p q r s t u v w x y z"
		s.write(values)
		s.await("the first segment is remote", func() bool { return s.logOf(s.first).LocalLogStartOffset() >= readers })
		s.first.bucket().SetHook(func(ctx context.Context, r memstore.Request) error {
			if !fails(r.Key) {
				return nil
			}
			wait.Sleep(ctx, 3*time.Second)
			return memstore.ErrInjected
		})
		flights := make([]*flight, readers)
		for offset := range flights {
			req, c := fetchRequest(s.topic, s.key(), int64(offset), -1), s.connect(s.first)
			defer func() { _ = c.Close() }()
			req.MinBytes, req.MaxWaitMillis = 1, 40_000
			flights[offset] = s.fly(c, req, time.Minute)
		}
		s.drive(41*time.Second, nil)
		for offset, f := range flights {
			resp, _ := f.landed()
			s.require(resp != nil, "the fetch at offset %d has not returned", offset)
			code := protocol.Error(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
			s.require(code == protocol.ErrKafkaStorageError, "the fetch at offset %d gets no KAFKA_STORAGE_ERROR within 40 s: %v", offset, code)
		}
		s.first.bucket().SetHook(nil)
		s.drive(time.Second, nil) // until the failed download may be repeated
		s.expect(values)
	})
}
