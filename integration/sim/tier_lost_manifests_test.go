package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/wire/problem"
)

func TestTieredLostManifests(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		s.stop(s.first, "clean")
		s.stop(s.second, "clean")
		saved := map[string][]byte{}
		for _, o := range s.tiers.list(s.tiers.folder(s.key()).Prefix + "manifests/") {
			saved[o.Key] = s.tiers.get(o.Key)
			s.tiers.must(s.tiers.direct.Delete(s.done, o.Key))
		}
		before := s.tiers.bucket.Counts()
		s.first.start()
		s.second.start()
		s.write("e f")
		s.awaitStorageError(0)
		s.drive(3*deleteDelay, nil)
		after := s.tiers.bucket.Counts()
		s.require(after.Puts == before.Puts && after.Deletes == before.Deletes, "a leader without a manifest has changed the bucket")
		for key, data := range saved {
			s.tiers.must(s.tiers.direct.Put(s.done, key, objectstore.Bytes(data)))
		}
		s.expect("a b c d e f")
	})
}

// loseAllButFences deletes the partition's objects that have content, and returns what puts them back.
func (s tierScript) loseAllButFences() (restore func()) { return s.lose("") }

// lose does the same for the keys with a prefix within the partition.
func (s tierScript) lose(prefix string) (restore func()) {
	saved := map[string][]byte{}
	for _, o := range s.tiers.list(s.tiers.folder(s.key()).Prefix + prefix) {
		if o.Size > 0 {
			saved[o.Key] = s.tiers.get(o.Key)
			s.tiers.must(s.tiers.direct.Delete(s.done, o.Key))
		}
	}
	return func() {
		for key, data := range saved {
			s.tiers.must(s.tiers.direct.Put(s.done, key, objectstore.Bytes(data)))
		}
	}
}

// saveManifest copies the newest manifest. The result leaves that copy as the only manifest with
// content, and returns what puts the others back.
func (s tierScript) saveManifest() (loseOthers func() (restore func())) {
	key := s.tiers.folder(s.key()).Prefix + s.tiers.manifest(s.key()).ID.ManifestName()
	data := s.tiers.get(key)
	return func() func() {
		restore := s.lose("manifests/")
		s.tiers.must(s.tiers.direct.Put(s.done, key, objectstore.Bytes(data)))
		return restore
	}
}

// leadWithoutCommit makes a broker the leader, and returns once it has read the manifest. Its first
// commit then belongs to a collection, or to the next upload if uploadsFirst is set.
func (s tierScript) leadWithoutCommit(n *node, uploadsFirst bool) {
	// Local retention would read the manifest again.
	s.load.ask(s.first, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "local.retention.bytes", Value: new("10000")}},
	}}}, nil)
	s.lead(n)
	s.await("the leader has read the manifest", func() bool {
		report := n.remoteReport()
		return len(report.Partitions) > 0 && report.Partitions[0].RemoteSegments >= 0
	})
	if uploadsFirst {
		s.drive(3*deleteDelay, nil) // no collection is due before the upload
	}
}

// The bucket loses objects after a new leader has read the manifest, and before its first commit.
// An empty manifest of that leader would hide the objects once they are restored.
func TestTieredLeaderDoesNotReplaceALostManifest(t *testing.T) {
	for name, written := range map[string]string{"it collects": "", "it uploads": " e"} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.write("a b c d")
				s.awaitOffloaded(s.first, s.second)
				s.leadWithoutCommit(s.second, written != "")
				restore, puts := s.loseAllButFences(), s.tiers.bucket.Counts().Puts
				s.write(written)
				s.drive(3*deleteDelay, nil)
				s.require(s.tiers.bucket.Counts().Puts == puts, "a leader without a manifest has changed the bucket")
				s.require(len(s.second.reported(problem.RemoteUnreadable)) > 0, "the leader does not report the loss")
				restore()
				s.expect("a b c d" + written)
			})
		})
	}
}

// All disks are lost, and the bucket has only a fence until an operator restores its objects.
func TestTieredEmptyLeaderFindsRestoredObjects(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.write("a b c d")
		s.awaitOffloaded(s.first, s.second)
		restore := s.loseAllButFences()
		s.restartAll(true)
		s.awaitLeader()
		s.drive(deleteDelay, nil)
		restore()
		s.drive(3*deleteDelay, nil)
		s.require(len(s.tiers.list(s.tiers.folder(s.key()).Prefix+"0")) > 0, "the leader has deleted the restored segments")
		s.expect("a b c")
	})
}

// The bucket loses its newest manifests, and the remaining one has abandoned segments of another
// history. A takeover would hide the lost manifests once they are restored.
func TestTieredLeaderWithAGapDoesNotReplaceLostManifests(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.leaveSecondBehind()
		s.second.bucket().SetFaults(memstore.Faults{Down: true})
		s.second.start()
		s.write("u v")
		s.second.bucket().SetFaults(memstore.Faults{})
		s.awaitOffloaded(s.second)
		loseOtherManifests := s.saveManifest()
		s.write("w x y z")
		s.awaitOffloaded(s.second)
		s.stop(s.second, "clean")
		restore := loseOtherManifests()
		puts := s.tiers.bucket.Counts().Puts
		s.second.start()
		s.awaitLeader()
		s.drive(10*time.Second, nil)
		written := s.tiers.bucket.Counts().Puts - puts
		restore()
		s.expect("a b u v w x y z")
		s.require(written == 0, "a leader with a gap has written %d objects", written)
		s.first.start()
	})
}

// All disks and the manifests are lost, so the segments in the bucket are the last copy.
func TestTieredSegmentsOfALostManifestStay(t *testing.T) {
	for name, folder := range map[string]string{"they remain": "manifests/", "they are restored later": ""} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.write("a b c d")
				s.awaitOffloaded(s.first, s.second)
				prefix := s.tiers.folder(s.key()).Prefix
				earlier := s.tiers.list(prefix + "0")
				restore := s.lose(folder)
				s.restartAll(true)
				s.write("w x y z")
				s.awaitOffloaded(s.first, s.second)
				if folder == "" {
					restore()
				}
				for _, leader := range []*node{s.first, s.second} {
					s.await("the replicas are in sync", s.well)
					s.lead(leader)
					s.drive(3*deleteDelay, nil)
					now := s.tiers.list(prefix)
					for _, o := range earlier {
						s.require(slices.ContainsFunc(now, func(n objectstore.Object) bool { return n.Key == o.Key }), "the leader has deleted %s", o.Key)
					}
					reported := fmt.Sprint(leader.running().problems())
					s.require(strings.Contains(reported, earlier[0].Key), "the status does not name the objects: %s", reported)
				}
				s.expect("w x y z")
				for _, o := range earlier {
					s.tiers.must(s.tiers.direct.Delete(s.done, o.Key))
				}
			})
		})
	}
}

// The bucket loses its newest manifests after a new leader has read them, and before its first commit.
func TestTieredLeaderDoesNotCommitAnOlderManifestOverAGap(t *testing.T) {
	for name, written := range map[string]string{"it collects": "", "it uploads": " h"} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.write("a b c")
				s.awaitOffloaded(s.first, s.second)
				loseOtherManifests := s.saveManifest()
				s.write("d e f g")
				s.awaitOffloaded(s.first, s.second)
				s.leadWithoutCommit(s.second, written != "")
				restore := loseOtherManifests()
				puts := s.tiers.bucket.Counts().Puts
				s.write(written)
				s.drive(3*deleteDelay, nil)
				s.require(s.tiers.bucket.Counts().Puts == puts, "a leader with a gap has changed the bucket")
				restore()
				s.expect("a b c d e f g" + written)
			})
		})
	}
}

// The bucket loses all manifests of the last leader, but not its fence. The remaining manifest then
// looks as if a takeover had failed, which the next leader would complete.
func TestTieredLeaderWithAGapDoesNotCompleteATakeover(t *testing.T) {
	for name, restored := range map[string]bool{"the manifests are restored": true, "the records are given up": false} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, "wild", func(s tierScript) {
				s.write("a b c")
				s.awaitOffloaded(s.first, s.second)
				loseOtherManifests := s.saveManifest()
				s.lead(s.second)
				s.write("d e f g")
				s.awaitOffloaded(s.first, s.second)
				fence := s.tiers.folder(s.key()).Prefix + remote.ID{Epoch: s.tiers.manifest(s.key()).ID.Epoch}.ManifestName()
				s.stop(s.first, "clean")
				s.stop(s.second, "clean")
				restore := loseOtherManifests()
				s.tiers.must(s.tiers.direct.Put(s.done, fence, objectstore.Bytes(nil)))
				puts := s.tiers.bucket.Counts().Puts
				s.first.start()
				s.second.start()
				s.write("h")
				s.drive(3*deleteDelay, nil)
				written := s.tiers.bucket.Counts().Puts - puts
				if restored {
					restore()
					s.expect("a b c d e f g h")
				} else {
					s.deleteRecords("6")
					s.write("i j")
					s.awaitOffloaded(s.first, s.second)
					s.expect("g h i j")
				}
				s.require(written == 0, "a leader with a gap has written %d objects", written)
			})
		})
	}
}

// The bucket loses all manifests since an unclean election. The leader must cut the remaining one,
// or a new follower would start from its history. That hides the lost manifests.
func TestTieredManifestsThatACutHasHiddenCanBeRestored(t *testing.T) {
	playTiered(t, "wild", func(s tierScript) {
		s.leaveSecondBehind()
		loseOtherManifests := s.saveManifest()
		s.second.bucket().SetFaults(memstore.Faults{Down: true})
		s.second.start()
		s.write("u v")
		s.second.bucket().SetFaults(memstore.Faults{})
		s.write("w x y z")
		s.awaitOffloaded(s.second)
		s.stop(s.second, "clean")
		restore := loseOtherManifests()
		s.second.start()
		s.awaitStorageError(2)
		s.drive(3*deleteDelay, nil)
		s.stop(s.second, "clean")
		s.lose("manifests/")
		restore()
		s.second.start()
		s.expect("a b u v w x y z")
		s.first.start()
	})
}
