package tier_test

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// copyOfCluster is a topic in a cluster of one broker.
type copyOfCluster struct {
	*buckettest.Topic
	broker *buckettest.Broker
}

// cloned returns two stopped copies of a cluster that has tiered "a b".
func cloned(c *buckettest.Cluster) (original, clone copyOfCluster) {
	original.broker = c.Start(1)
	original.Topic = c.CreateTopic("t", tiered, original.broker)
	original.Write("a b")
	original.AwaitOffloaded(1, original.broker)
	original.broker.Stop()
	clone.Topic, clone.broker = original.Clone(original.broker)
	return original, clone
}

// start starts the broker in the next leader epoch.
func (p copyOfCluster) start() {
	p.Elect(p.broker)
	p.broker.Start()
}

func (p copyOfCluster) restart() {
	p.broker.Stop()
	p.start()
}

func (p copyOfCluster) recoverMetadata() {
	p.broker.Stop()
	p.Cluster().RecoverMetadata()
	p.start()
	p.Cluster().Pass(rounds)
	p.Cluster().Must(p.broker.Tier.Status().Conflict)
}

// wantStopped requires that the broker reports the conflict, refuses producers and changes nothing in the bucket.
func (p copyOfCluster) wantStopped() {
	c := p.Cluster()
	c.T.Helper()
	before := p.broker.Bucket.Counts()
	c.Pass(2 * buckettest.DeleteDelay)
	c.WantError(p.broker.Tier.Status().Conflict, "klamm metadata recover --skip-epochs")
	if _, err := p.Leader().AppendAsLeader(datatest.PlainBatch(1), false, storage.AppendOptions{}); !errors.Is(err, protocol.ErrKafkaStorageError) {
		c.T.Errorf("an append returned %v", err)
	}
	if after := p.broker.Bucket.Counts(); after.Puts != before.Puts || after.Deletes != before.Deletes {
		c.T.Errorf("the broker has changed the bucket: %+v, then %+v", before, after)
	}
}

func TestAnOlderCopyRefusesProducersUntilItsMetadataIsRecovered(t *testing.T) {
	for name, restarts := range map[string]int{"in the same epoch": 0, "in a lower epoch": 2} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				original, snapshot := cloned(c)
				original.start()
				for range restarts {
					original.restart()
				}
				original.Write("c d e")
				original.AwaitOffloaded(4, original.broker)
				original.broker.Stop()

				snapshot.start()
				snapshot.wantStopped()
				for range 4 {
					snapshot.restart()
				}
				snapshot.wantStopped()

				snapshot.recoverMetadata()
				snapshot.Write("x y")
				snapshot.AwaitOffloaded(5, snapshot.broker)
				snapshot.Expect("0:a 1:b 2:c 3:d 4:x 5:y")
			})
		})
	}
}

func TestACopyOfARunningClusterDoesNotFenceIt(t *testing.T) {
	for name, recordsOfTheStart := range map[string]int{"below its metadata offset": 0, "above its metadata offset": 20} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				original, clone := cloned(c)
				original.broker.Start()
				for range 10 { // stands for the records that an idle controller writes
					c.Configure("klamm.backup.interval.ms=0")
				}
				original.Write("c d")
				original.AwaitOffloaded(3, original.broker)

				clone.Cluster().ElectController()
				for range recordsOfTheStart {
					clone.Cluster().Configure("klamm.backup.interval.ms=0")
				}
				clone.start()
				clone.wantStopped()
				original.Write("e")
				original.AwaitOffloaded(4, original.broker)
				c.Must(original.broker.Tier.Status().Conflict)
			})
		})
	}
}

func TestALeaderAwaitsItsManifestAfterARecoveryOfTheMetadata(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		_, snapshot := cloned(c)
		snapshot.Cluster().RecoverMetadata()
		snapshot.broker.Bucket.SetFaults(down)
		snapshot.start()
		if c.Pass(rounds); !snapshot.StatusOn(snapshot.broker).AwaitsManifest {
			t.Error("the leader serves a log that the bucket may continue")
		}
	})
}

func TestTheSecondOfTwoClonesKeepsItsRecordsAndStops(t *testing.T) {
	for name, restart := range map[string]bool{"in the same epoch": false, "in a later epoch": true} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				original, clone := cloned(c)
				original.broker.Bucket.SetFaults(down)
				original.start()
				original.Write("c d e")
				clone.start()
				clone.Write("u v w x y")
				clone.AwaitOffloaded(6, clone.broker)
				if restart {
					original.restart()
				}
				original.broker.Bucket.SetFaults(memstore.Faults{})
				original.wantStopped()
				original.Expect("0:a 1:b 2:c 3:d 4:e")
				clone.Expect("0:a 1:b 2:u 3:v 4:w 5:x 6:y")

				clone.broker.Stop()
				original.recoverMetadata()
				original.AwaitOffloaded(4, original.broker)
				original.Expect("0:a 1:b 2:c 3:d 4:e")
				if abandoned := original.Manifest().Abandoned; len(abandoned) != 4 {
					t.Errorf("the abandoned segments are %+v, want the clone's four", abandoned)
				}
			})
		})
	}
}

func TestClonesThatWriteAtOnceOverwriteNoObject(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		original, clone := cloned(c)
		c.Bucket.SetFaults(memstore.Faults{Delay: buckettest.Interval / 10})
		original.start()
		clone.start()
		original.WriteUncommitted("c d e")
		clone.WriteUncommitted("u v w")
		c.Pass(4 * rounds)
		original.Expect("0:a 1:b 2:c 3:d 4:e")
		clone.Expect("0:a 1:b 2:u 3:v 4:w")
		if keys := c.Bucket.Conflicts(); len(keys) > 0 {
			t.Errorf("these objects were written with two contents: %v", keys)
		}
		if original.broker.Tier.Status().Conflict == nil && clone.broker.Tier.Status().Conflict == nil {
			t.Error("neither copy reports a second writer")
		}
	})
}

// The objects of one topic replace those of another, as two writers of an earlier release can cause.
func TestAFollowerKeepsSegmentsWhoseObjectsHaveOtherRecords(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		follower.Bucket.SetFaults(down)
		topic, other := c.CreateTopic("t", tiered, leader, follower), c.CreateTopic("u", tiered, leader)
		topic.WriteUncommitted("a b c d")
		other.WriteUncommitted("a x c d")
		topic.AwaitOffloaded(3, leader)
		other.AwaitOffloaded(3, leader)
		ours, theirs := topic.Manifest().Segments[1], other.Manifest().Segments[1]
		put(c, topic.Folder().Prefix+ours.LogName(), get(c, other.Folder().Prefix+theirs.LogName()))
		put(c, topic.Folder().Prefix+ours.MetaName(), get(c, other.Folder().Prefix+theirs.MetaName()))

		follower.Bucket.SetFaults(memstore.Faults{})
		c.Pass(2 * rounds)
		if start := topic.LogOn(follower).LocalLogStartOffset(); start != 1 {
			t.Errorf("the follower's records begin at offset %d, want 1", start)
		}
		c.WantError(topic.StatusOn(follower).Failure.Err, "other records than this replica at offset 1")
	})
}

func TestAManifestWithoutAClaimIsNoConflict(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		original, upgraded := cloned(c)
		c.Lose(c.Keys(original.Folder().Prefix+"writers/", "")...)
		upgraded.broker.Start()
		upgraded.Write("c d")
		upgraded.AwaitOffloaded(3, upgraded.broker)
		c.Must(upgraded.broker.Tier.Status().Conflict)
	})
}

func get(c *buckettest.Cluster, key string) []byte {
	data, err := remote.Download(c.T.Context(), c.Stored().Store, key, 0, objectstore.ToEnd)
	c.Must(err)
	return data
}

func put(c *buckettest.Cluster, key string, data []byte) {
	c.Must(c.Stored().Store.Put(c.T.Context(), key, objectstore.Bytes(data)))
}

// The clone stands for a successor, of which a controller that has just been replaced does not know.
func TestASuccessorsFenceDoesNotOutlastARestart(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		replaced, successor := cloned(c)
		replaced.broker.Bucket.SetFaults(down)
		replaced.broker.Start()
		replaced.Write("c")
		successor.start()
		successor.Write("c")
		successor.AwaitOffloaded(2, successor.broker)
		successor.broker.Stop()
		replaced.broker.Bucket.SetFaults(memstore.Faults{})
		c.Await("the fence", func() bool { return replaced.broker.Tier.Status().Conflict != nil })

		replaced.broker.Stop()
		replaced.Elect(replaced.broker)
		replaced.start()
		c.Must(replaced.broker.Tier.Status().Conflict)
	})
}

func TestAFenceIsConfirmedAlsoAfterAnElection(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		original, snapshot := cloned(c)
		original.start()
		for range 3 {
			original.restart()
		}
		original.Write("c d")
		original.AwaitOffloaded(3, original.broker)
		original.broker.Stop()

		snapshot.start()
		snapshot.Cluster().Await("the fence", func() bool { return snapshot.broker.Tier.Status().Conflict != nil })
		snapshot.Elect(snapshot.broker)
		snapshot.wantStopped()
		snapshot.broker.Bucket.SetFaults(down)
		snapshot.restart()
		c.WantError(snapshot.broker.Tier.Status().Conflict, "a second writer")
	})
}
