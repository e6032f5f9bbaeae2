//go:build integration

package mirror

import (
	"bytes"
	"os"
	"strings"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// topicFailures are what TestSources does to one topic of each source.
var topicFailures = []struct {
	topic string
	run   func(m *mirrortest.Mirror, topic string)
}{
	{"deleted", deletedTopicStays},
	{"recreated", recreatedTopicStops},
	{"trimmed", deletedRecordsAreReported},
	{"damaged", damagedBatchIsNotSkipped},
	{"tombstone", missedTombstoneBlocksPromotion},
	{"late", lateWriteIsReported},
	{"emptied", lostLogStopsThePartition},
}

// mirrorThree creates a topic with three records, and copies it.
func mirrorThree(m *mirrortest.Mirror, topic string, configs ...string) (source, target *harness.World) {
	m.Target.T.Helper()
	clustertest.CreateOnAll(m.Source.World, topic, 1, configs...)
	mirrortest.Write(m.Source.World, topic, 0, "a", "b", "c")
	m.Create(topic, topic)
	m.AwaitCopy(topic)
	return m.Source.World, m.Target
}

const three = "0:a 1:b 2:c"

// mustStop checks that a partition stops with the records that it has, and cannot be promoted. Health
// advises a new copy.
func mustStop(m *mirrortest.Mirror, topic, values string) {
	m.Target.T.Helper()
	m.AwaitOutput(health, topic, "recopy")
	m.Run(1, promote, topic)
	mustRefuseWrites(m.Target, topic)
	mustHave(m.Target, topic, values)
}

func deletedTopicStays(m *mirrortest.Mirror, topic string) {
	source, target := mirrorThree(m, topic)
	deleteTopic(source, topic)
	m.AwaitExit(0, status, "The source has deleted 1 topic(s)")
	m.Run(0, promote, "klamm mirror failover: "+topic)
	mustRefuseWrites(target, topic)
	m.Run(0, failover)
	mirrortest.Write(target, topic, 0, "d")
	mustHave(target, topic, three+" 3:d")
}

// The new topic is longer than the old one, so the offsets alone show nothing.
func recreatedTopicStops(m *mirrortest.Mirror, topic string) {
	source, target := mirrorThree(m, topic)
	m.Pause(topic)
	deleteTopic(source, topic)
	awaitFreeName(source, topic)
	clustertest.CreateOnAll(source, topic, 1)
	mirrortest.Write(source, topic, 0, "v", "w", "x", "y", "z")
	m.Resume()
	mustStop(m, topic, three)

	m.Run(0, "mirror recopy old "+topic+" $S --yes", "the source lacks")
	m.Target = mirrortest.NewWorld(target.T, target.Cluster) // a client remembers the old topic's ID
	m.MustBeEqual(topic)
}

func deletedRecordsAreReported(m *mirrortest.Mirror, topic string) {
	source, target := mirrorThree(m, topic)
	m.Pause(topic)
	mirrortest.Write(source, topic, 0, "d", "e", "f", "g")
	check.Equal(source.T, "DeleteRecords", deleteRecords(source, topic, 6), protocol.None)
	m.Resume()
	m.MustBeEqual(topic)
	mustHave(target, topic, "6:g")
	check.Contains(source.T, m.AwaitNote(topic, mirrorstate.Skipped), "3")
	m.AwaitOutput(health, topic)
}

func damagedBatchIsNotSkipped(m *mirrortest.Mirror, topic string) {
	s := m.Source
	if s.Proxy == nil && s.Nodes[0].Kind == harness.Klamm {
		s.T.Skip("klamm repairs a damaged replica")
	}
	source, target := mirrorThree(m, topic)
	m.Pause(topic)
	mirrortest.Write(source, topic, 0, "d", mirrortest.Fragile, "f")
	toggleDamage := func() {
		if s.Proxy != nil {
			s.Proxy.Damages.Store(!s.Proxy.Damages.Load())
			return
		}
		segment := s.Nodes[0].Segments(topic, 0)[0]
		s.Nodes[0].FlipBit(segment, int64(bytes.Index(check.ReadFile(s.T, segment), []byte(mirrortest.Fragile[1:]))-1))
	}
	toggleDamage()
	m.Resume()
	m.AwaitOutput(status, "offset 4")
	m.AwaitOutput(health, topic)
	m.Await("the records before the damaged batch", func() bool { return target.Ends(topic)[0] >= 4 })
	mustHave(target, topic, three+" 3:d")
	toggleDamage()
	m.MustBeEqual(topic)
}

func missedTombstoneBlocksPromotion(m *mirrortest.Mirror, topic string) {
	source, target := m.Source.World, m.Target
	// Old formats date a tombstone by its segment, which each merge renews, so any longer retention would never end.
	clustertest.CreateOnAll(source, topic, 1, "cleanup.policy=compact", "delete.retention.ms=0", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	mirrortest.Write(source, topic, 0, "tea=1", "jam=1")
	m.Create(topic, topic)
	m.AwaitCopy(topic)
	m.Pause(topic)
	mirrortest.Write(source, topic, 0, "jam=")
	source.Await("the tombstone to expire", func() bool {
		mirrortest.Write(source, topic, 0, "filler=x")
		return !strings.Contains(mirrortest.Values(source, topic), "jam")
	})
	m.Resume()
	m.AwaitNote(topic, mirrorstate.Unverified)
	m.AwaitCopy(topic)
	check.Contains(source.T, mirrortest.Values(target, topic), "1:jam=1")
	m.AwaitOutput(health, topic)
	m.Run(1, promote, "verify")
	m.Run(1, verify, topic)
	m.Run(1, promote, "verify")
}

func lateWriteIsReported(m *mirrortest.Mirror, topic string) {
	source, target := mirrorThree(m, topic)
	m.Promote()
	mirrortest.Write(source, topic, 0, "late")
	m.AwaitOutput(health, topic+"-0")
	mirrortest.Write(target, topic, 0, "d")
	mustHave(target, topic, three+" 3:d")
}

// The topic keeps its ID, but its log starts again at 0.
func lostLogStopsThePartition(m *mirrortest.Mirror, topic string) {
	s := m.Source
	if s.Nodes[0].Kind == harness.Klamm {
		s.T.Skip("klamm does not lead with a log that has lost records")
	}
	mirrorThree(m, topic)
	clustertest.Kill(s.Nodes...)
	check.NoError(s.T, os.RemoveAll(s.Nodes[0].Data(topic+"-0")))
	s.Revive(s.Nodes[0])
	mustStop(m, topic, three)
}
