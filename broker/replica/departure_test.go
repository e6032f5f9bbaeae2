package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// handover is broker 1, whose only replica with four records is moving to broker 2.
type handover struct {
	*node
	// added is the replica of broker 2. Without it, broker 2 responds as Kafka does.
	added *Partition
	down  bool
}

func assign(replicas, adding, isr brokerIDs) func(*record.PartitionChange) {
	return func(c *record.PartitionChange) {
		c.Replicas, c.AddingReplicas, c.ISR, c.Directories = replicas, adding, isr, make([]protocol.UUID, len(replicas))
		c.Leader = isr[0]
	}
}

func newHandover(t *testing.T) *handover {
	h := &handover{node: newNode(t)}
	h.manager.cfg.Healing.Request = h.respond
	h.apply(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 7})
	h.apply(topicRecords("t", 1, 1)...)
	h.change(assign(brokerIDs{2, 1}, brokerIDs{2}, brokerIDs{1}))
	h.appendTo(1, 4)
	return h
}

func (h *handover) complete() { h.change(assign(brokerIDs{2}, brokerIDs{}, brokerIDs{2})) }

func (h *handover) respond(_ context.Context, _ protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
	if h.down {
		return nil, errors.New("connection refused")
	}
	asked := req.(*kmsg.ListOffsetsRequest).Topics[0]
	var p kmsg.ListOffsetsResponseTopicPartition
	if h.added != nil {
		h.added.ReportCompaction(&asked.Partitions[0].UnknownTags, &p.UnknownTags)
	}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: asked.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}, nil
}

func (h *handover) wantAfter(d time.Duration, dirs string) {
	h.t.Helper()
	time.Sleep(d)
	h.manager.pollDepartures(h.t.Context())
	h.wantDirs(dirs)
}

func TestReplacedLogStaysUntilTheAddedReplicaHasSynced(t *testing.T) {
	h, log := newHandover(t), &fakeLog{leo: 4, flushed: 3}
	h.added = leading(log, TopicConfig{}, 2)
	h.complete()
	h.wantAfter(0, "t-0")
	log.flushed = 4
	h.wantAfter(0, "t-0-delete")
}

func TestReplacedLogStaysWhileTheAddedReplicaIsDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		added := newHosted(t)
		added.write(timed(1), timed(1), timed(1), timed(1))
		noError(t, added.log().FlushAll())
		added.runStore()
		added.damage(1)

		h := newHandover(t)
		h.added = added.p()
		h.complete()
		h.wantAfter(0, "t-0")
	})
}

func TestAddedReplicaSyncsWhenItsReassignmentCompletes(t *testing.T) {
	n := newNode(t)
	n.apply(topicRecords("t", 1, 1)...)
	n.change(assign(brokerIDs{1, 2, 3}, brokerIDs{1, 3}, brokerIDs{1}))
	n.appendTo(1, 4)
	n.change(assign(brokerIDs{1, 3}, brokerIDs{}, brokerIDs{1, 3}))
	n.runQueuedSyncs()
	if log, _ := n.store.Get(protocol.TopicPartition{Topic: "t"}); log.FlushedTo() != 4 {
		t.Fatalf("synced up to %d of 4", log.FlushedTo())
	}
}

func TestReplacedLogWithoutAReportOfTheSync(t *testing.T) {
	for name, story := range map[string]func(*handover){
		"the added replica outlasts the writeback": func(h *handover) {
			h.wantAfter(writebackDelay-time.Second, "t-0")
			h.wantAfter(time.Second, "t-0-delete")
		},
		"its broker restarts": func(h *handover) {
			h.apply(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 8})
			h.wantDirs("t-0-stray")
		},
		"its broker stays away": func(h *handover) {
			h.down = true
			h.wantAfter(departureTimeout, "t-0")
			h.wantAfter(time.Second, "t-0-stray")
		},
		"an unclean election follows": func(h *handover) {
			h.change(
				func(c *record.PartitionChange) { c.Leader, c.ISR = protocol.NoNode, brokerIDs{} },
				func(c *record.PartitionChange) { electCleanly(c); c.LeaderRecovery = recovering },
			)
			h.wantStraysWithLosses(1, 1)
		},
		"this broker restarts": func(h *handover) {
			h.restart(h.image)
			h.wantDirs("t-0-stray")
		},
		"the topic is created anew": func(h *handover) {
			h.apply(append([]record.Record{&record.RemoveTopic{TopicID: firstTopic}}, topicRecords("t", 2, 1)...)...)
			h.wantAfter(time.Hour, "t-0 t-0-delete")
		},
		"the partition moves back": func(h *handover) {
			h.change(assign(brokerIDs{1, 2}, brokerIDs{1}, brokerIDs{2}))
			h.wantAfter(time.Hour, "t-0")
			h.wantRoles("t-0/1 follower epoch 3 hw 0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHandover(t)
				h.complete()
				h.wantAfter(0, "t-0")
				story(h)
			})
		})
	}
}

func TestRemovedReplicaBecomesAStrayBelowMinISR(t *testing.T) {
	for name, c := range map[string]struct {
		before, after func(*record.PartitionChange)
		want          string
	}{
		"one of two replicas is in sync": {
			assign(brokerIDs{3, 2, 1}, brokerIDs{3}, brokerIDs{1}), assign(brokerIDs{3, 2}, brokerIDs{}, brokerIDs{3}), "t-0-stray",
		},
		"the only replica is in sync": {
			assign(brokerIDs{3, 1}, brokerIDs{3}, brokerIDs{1}), assign(brokerIDs{3}, brokerIDs{}, brokerIDs{3}), "t-0-delete",
		},
		"an unfinished copy is cancelled": {
			assign(brokerIDs{1, 2, 3}, brokerIDs{1}, brokerIDs{2}), assign(brokerIDs{2, 3}, brokerIDs{}, brokerIDs{2}), "t-0-delete",
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.apply(topicRecords("t", 1, 1)...)
			n.appendTo(1, 4)
			n.apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "min.insync.replicas", Value: new("2")})
			n.change(c.before)
			n.change(c.after)
			n.wantDirs(c.want)
		})
	}
}

func TestSyncIsNotBelievedIfItsBrokerHasRestartedDuringTheRequest(t *testing.T) {
	h := newHandover(t)
	h.added = leading(&fakeLog{leo: 4, flushed: 4}, TopicConfig{}, 1)
	h.complete()
	h.manager.cfg.Healing.Request = func(ctx context.Context, id protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
		h.manager.image.Store(imagetest.After(t, h.image, &record.RegisterBroker{BrokerID: 2, BrokerEpoch: 8}))
		return h.respond(ctx, id, req)
	}
	h.manager.pollDepartures(t.Context())
	h.wantDirs("t-0-stray")
}
