//go:build integration

package upgrade

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// The last release would accept writes to a mirrored topic. Afterwards it replays the mirror's records,
// and reads the offsets that the mirror has copied.
func TestReleaseJoinsOnlyAfterTheMirrorFeatureIsLowered(t *testing.T) {
	t.Parallel()
	release := harness.Release(t, "cd980a53")
	c := harness.StartDynamic(t, 1, 1, 1, "klamm.mirror.sources.dir="+t.TempDir(), "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1")
	w := harness.NewWorld(t, c)
	voter, observer, broker := c.Controllers[0], c.Controllers[1], c.Nodes[0]
	refused := func(want string, args ...string) {
		t.Helper()
		_, text, ok := harness.Run(t, args...)
		check.Equal(t, "success", ok, false)
		check.Contains(t, text, want)
	}
	w.Await("the observer to register", func() bool {
		img, err := inspect.Load(voter.Data(), inspect.At{})
		if err != nil {
			return false
		}
		_, registered := img.Controller(102)
		return registered
	})
	observer.Stop() // before its directory refuses earlier releases

	client := w.NewClient()
	change := func(c mirrorstate.Change) {
		t.Helper()
		c.Mirror = "old"
		check.NoError(t, c.Send(w.Within(), client.Broker(1).Request))
	}
	change(mirrorstate.Change{Create: &mirrorstate.Definition{Name: "old", ClusterID: "source", Topics: "t"}})
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: -1}}
	wire.Mirror.Set(&create.Topics[0].UnknownTags, mirrorstate.Encode(mirrorstate.Topic{Mirror: "old", State: mirrorstate.Mirroring}))
	created, err := create.RequestWith(w.Within(), client)
	check.NoError(t, err)
	check.Equal(t, "creation", protocol.Error(created.Topics[0].ErrorCode), protocol.None)
	id := created.Topics[0].TopicID
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}}}
	wire.Mirror.Set(&commit.UnknownTags, nil)
	w.Await("the offset to be copied", func() bool {
		resp, err := commit.RequestWith(w.Within(), client)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	check.Contains(t, harness.MustRun(t, "feature", "list", "-b", broker.Address), mirrorstate.Feature)

	observer.Use(release)
	observer.Launch()
	w.Logged(observer, "UNSUPPORTED_VERSION")
	refused("does not support "+mirrorstate.Feature, "quorum", "add", "102", "-b", broker.Address)
	observer.Stop()
	broker.Stop()
	refused("Kafka would accept writes", "migrate", "revert", broker.Config())
	broker.Use(release)
	broker.Refuses("UNSUPPORTED_VERSION")
	voter.Stop()
	voter.Use(release)
	voter.Refuses("1+" + mirrorstate.Feature)
	for _, n := range []*harness.Node{voter, broker} {
		n.Use(harness.Binary(t))
		n.Restart()
	}

	downgrade := []string{"feature", "downgrade", mirrorstate.Feature + "=0", "--yes", "-b", broker.Address}
	refused("These mirrors exist: old.", downgrade...)
	client = w.NewClient() // without the closed connections
	topic := protocol.UUID(id).String()
	change(mirrorstate.Change{TopicChanges: []mirrorstate.TopicChange{
		{ID: topic, State: mirrorstate.Paused},
		{ID: topic, State: mirrorstate.Closing, Notes: []mirrorstate.NoteChange{{Note: mirrorstate.End, Text: "0"}}},
		{ID: topic, State: mirrorstate.Promoted},
	}})
	change(mirrorstate.Change{Delete: true})
	harness.MustRun(t, downgrade...)
	broker.Stop()
	voter.Stop()
	check.Contains(t, harness.MustRun(t, "metadata", "dump", voter.Data()), mirrorstate.DefinitionKey)
	quorum, err := inspect.LoadQuorum(voter.Data())
	check.NoError(t, err)
	check.Equal(t, "offset of the snapshot, after which the release replays the log", quorum.Snapshot.Offset, 0)

	for _, n := range []*harness.Node{voter, broker, observer} {
		n.Use(release)
		n.Restart()
	}
	harness.MustRun(t, "quorum", "add", "102", "-b", broker.Address)
	w.SetTopicConfigs("t", "retention.ms=100000000")
	w.Produce("t", "written")
	w.MustHave("t", []string{"written"})
	check.Equal(t, "copied offset", w.Committed("g"), 7)
}
