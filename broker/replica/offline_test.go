package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// failingStore cannot open the logs of one topic while err is set.
type failingStore struct {
	Store
	topic string
	err   error
}

func (s *failingStore) Open(tp protocol.TopicPartition, topicID, dir protocol.UUID, config *TopicConfig) (Log, int64, error) {
	if tp.Topic == s.topic && s.err != nil {
		return nil, 0, s.err
	}
	return s.Store.Open(tp, topicID, dir, config)
}

func (n *node) wantOffline(want ...string) {
	n.t.Helper()
	var got []string
	for _, r := range n.manager.OfflineReplicas() {
		got = append(got, r.TopicPartition.String()+": "+r.Err.Error())
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		n.t.Fatalf("offline replicas are %q, want %q", got, want)
	}
}

func TestReplicaThatCannotBeOpenedIsRetried(t *testing.T) {
	n := newNode(t)
	store := &failingStore{n.manager.cfg.Store, "new", errors.New("no space")}
	n.manager.cfg.Store = store
	n.apply(append(topicRecords("old", 1, 1), topicRecords("new", 2, 1)...)...)
	n.appendTo(1, 3)
	n.manager.retryOffline()
	n.wantOffline("new-0: no space")

	store.err = nil
	n.manager.retryOffline()
	n.wantOffline()
	n.appendTo(2, 3)
}

func TestRefusedTopicIsOfflineUntilItsConfigChanges(t *testing.T) {
	n := newNode(t)
	resolve := n.manager.cfg.TopicConfig
	n.manager.cfg.TopicConfig = func(img *metadata.Image, topic string) TopicConfig {
		c := resolve(img, topic)
		if _, ok := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, "refuse"); ok {
			c.Refusal = errors.New("refused")
		}
		return c
	}
	refuse := func(value *string) record.Record {
		return &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "refuse", Value: value}
	}
	n.apply(topicRecords("t", 1, 1)...)
	n.appendTo(1, 3)
	n.apply(refuse(new("yes")))
	n.wantOffline("t-0: refused")
	p, _ := n.manager.Partition(protocol.UUID{1}, 0)
	if _, online := p.HighWatermark(); online {
		t.Fatal("the refused replica is online")
	}

	n.apply(refuse(nil))
	n.manager.retryOffline()
	n.wantOffline()
	n.appendTo(1, 3)
}
