package role

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (n *node) servedPartitions(name string) int {
	topic, ok := n.broker.Image().Topic(name)
	if !ok {
		return 0
	}
	return topic.NumPartitions()
}

func TestConfiguredTopicsExistWhenTheBrokerIsReady(t *testing.T) {
	withBroker(t, "klamm.create.topics=orders:3:1,plain", func(t *testing.T, n *node) {
		if orders, plain := n.servedPartitions("orders"), n.servedPartitions("plain"); orders != 3 || plain != 1 {
			t.Fatalf("the topics have %d and %d partitions, want 3 and 1", orders, plain)
		}
		ask[*kmsg.DeleteTopicsResponse](n, &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}}})
		time.Sleep(2 * refusedTopicPause)
		n.create(topicRequest("orders"))
		n.produce("orders", "a")
		n.must(n.stopBroker())
		n.must(n.startBroker())
		n.expect("orders", "a")
		if got := n.servedPartitions("orders"); got != 1 {
			t.Errorf("the existing topic has %d partitions after a restart, want 1", got)
		}
	})
}

func TestConfiguredTopicThatNeedsMoreBrokersDoesNotBlockTheStart(t *testing.T) {
	withBroker(t, "klamm.create.topics=wide:2:2,narrow:1:1", func(t *testing.T, n *node) {
		if wide, narrow := n.servedPartitions("wide"), n.servedPartitions("narrow"); wide != 0 || narrow != 1 {
			t.Fatalf("the topics have %d and %d partitions, want 0 and 1", wide, narrow)
		}
		n.registerBroker(2)
		n.await("the topic with two replicas exists", func() bool { return n.servedPartitions("wide") == 2 })
	})
}
