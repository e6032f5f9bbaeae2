package role

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
)

func TestRecordsOutlastACleanRestart(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.produce("t", "a=1 b=2")
		n.must(n.stopBroker())
		stopped := n.broker.Epoch()
		n.must(n.startBroker(func(p *host.BrokerParams) {
			if got := previousEpoch(p.LogDirs()); got != stopped {
				t.Errorf("the directories show a clean shutdown in the broker epoch %d, want %d", got, stopped)
			}
		}))
		n.produce("t", "c=3")
		n.expect("t", "a=1 b=2 c=3")
		n.awaitMetric(`kafka_log_log_logendoffset{partition="0",topic="t"}`, 3)
		n.awaitMetric("kafka_server_replicamanager_leadercount", 1)
		if got := n.problems(); got != nil {
			t.Errorf("a healthy broker reports %v", got)
		}
	})
}

// The broker has registered by then, so the controller accepts only its new epoch as proof of a clean shutdown.
func TestRefusedLoadKeepsTheShutdownClean(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.must(n.stopBroker())
		refusal := errors.New("refused")
		err := n.startBroker(func(p *host.BrokerParams) { p.BeforeLoad = func(*metadata.Image) error { return refusal } })
		if !errors.Is(err, refusal) {
			t.Fatalf("Run returns %v, want the refusal", err)
		}
		refused := n.broker.Epoch()
		n.must(n.startBroker(func(p *host.BrokerParams) {
			if got := previousEpoch(p.LogDirs()); got != refused {
				t.Errorf("the directories show a clean shutdown in the broker epoch %d, want %d", got, refused)
			}
		}))
	})
}

func TestDynamicConfigsApplyAtOnceAndAfterARestart(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.create(topicRequest("first"))
		used := n.dirOf("first")
		n.configure("", "message.max.bytes", "100")
		n.configure("1", "cordoned.log.dirs", otherDir(used))
		for _, topic := range []string{"before-restart", "after-restart"} {
			n.create(topicRequest(topic))
			if got := n.dirOf(topic); got != used {
				t.Errorf("%s is in %q, although only %s is not cordoned", topic, got, used)
			}
			if got := n.tryProduce("first", "k="+strings.Repeat("v", 100)); got != protocol.ErrMessageTooLarge {
				t.Errorf("%s, a large record gets %v", topic, got)
			}
			n.must(n.stopBroker())
			n.must(n.startBroker())
		}
	})
}

func TestCordonAppliesToTheNextTopic(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		began := time.Now() // the fake clock advances only if a step waits for a timer
		n.configure("1", "cordoned.log.dirs", "*")
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{topicRequest("t")}}
		refused := ask[*kmsg.CreateTopicsResponse](n, req).Topics[0]
		if refused.ErrorMessage == nil || !strings.Contains(*refused.ErrorMessage, "cordoned") {
			t.Fatalf("a topic on a cordoned broker gets %v, without a mention of the cordon", protocol.Error(refused.ErrorCode))
		}
		n.configure("1", "cordoned.log.dirs", logDirs[0])
		n.create(topicRequest("t"))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the requests waited for %v", waited)
		}
	})
}

func otherDir(dir string) string {
	if dir == logDirs[0] {
		return logDirs[1]
	}
	return logDirs[0]
}

func TestReplicaMovesToAnotherDirectory(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.produce("t", "a=1 b=2")
		target := otherDir(n.dirOf("t"))
		resp := ask[*kmsg.AlterReplicaLogDirsResponse](n, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir: target, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}},
		}}})
		n.mustSucceed(resp.Topics[0].Partitions[0].ErrorCode, nil)
		n.await("the replica has moved", func() bool { return n.dirOf("t") == target })
		n.expect("t", "a=1 b=2")
		if p, _ := n.image().Partition(protocol.TopicPartition{Topic: "t"}); p.Directories[0] != n.dir(target).ID() {
			t.Errorf("the controller has the replica in the directory %s, want that of %s", p.Directories[0], target)
		}
	})
}

func (n *node) dir(path string) *storage.Dir {
	return n.params.Dirs[slices.IndexFunc(n.params.Dirs, func(d *storage.Dir) bool { return d.Path() == path })]
}

func TestBrokerOutlivesAllButItsLastDirectory(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		n.create(topicRequest("lost"))
		n.create(topicRequest("kept"))
		n.dir(n.dirOf("lost")).Fail(errors.New("injected fault"))
		n.await("the controller takes the leadership away", func() bool {
			p, _ := n.image().Partition(protocol.TopicPartition{Topic: "lost"})
			return p.Leader == protocol.NoNode
		})
		n.awaitProblem(problem.DirOffline, true)
		n.awaitMetric("kafka_log_logmanager_offlinelogdirectorycount", 1)
		n.produce("kept", "a=1")
		n.expect("kept", "a=1")

		n.dir(n.dirOf("kept")).Fail(errors.New("injected fault"))
		if err := n.awaitEnd(); err == nil || !strings.Contains(err.Error(), "no log directory is left") {
			t.Errorf("Run returns %v after the last directory has failed", err)
		}
	})
}

func TestListenersFollowTheDynamicConfig(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		const static, other = "PLAINTEXT://node:9092,CONTROLLER://node:9093", "node:9094"
		serves := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			conn, err := client.Dial(ctx, other, client.Config{Dial: n.dial})
			return err == nil && conn.Close() == nil
		}
		occupant, err := n.listen(other)
		n.must(err)
		n.configure("1", "listeners", static+",OTHER://"+other)
		if serves() {
			t.Fatal("the broker serves on a port that is taken")
		}
		n.must(occupant.Close())
		n.await("the broker has tried the port again", serves)
		n.configure("1", "listeners", static)
		n.await("the listener is closed", func() bool { return !serves() })
	})
}

func TestTakenPortFailsTheStart(t *testing.T) {
	withNode(t, "", func(t *testing.T, n *node) {
		_, err := n.listen(brokerAddress)
		n.must(err)
		if err := n.startBroker(); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("Run returns %v, want the error of the listener", err)
		}
	})
}

func TestCleanerRemovesTombstonesOnceTheClockIsConfirmed(t *testing.T) {
	withBroker(t, "log.cleaner.backoff.ms=500", func(t *testing.T, n *node) {
		n.create(topicRequest("t", "cleanup.policy=compact", "internal.segment.bytes=100", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0"))
		n.produce("t", "a=1 b=1 a=2 b c=1")
		n.await("the topic is compacted", func() bool { return n.consume("t") == "a=2 c=1" })
		if got := n.metric("klamm_cleaner_passes_total"); got < 1 {
			t.Errorf("the metrics count %v passes of the cleaner", got)
		}
	})
}

func TestOffsetsHaveALagUntilTheirTopicIsDeleted(t *testing.T) {
	withBroker(t, "klamm.metrics.lag.interval.ms=1000", func(t *testing.T, n *node) {
		n.create(topicRequest("t"))
		n.produce("t", "a=1 b=2 c=3")
		n.await("the group has a coordinator that accepts a commit", func() bool {
			ask[*kmsg.FindCoordinatorResponse](n, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}) // creates __consumer_offsets
			return ask[*kmsg.OffsetCommitResponse](n, &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "t", TopicID: n.topicID("t"), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}},
			}}}).Topics[0].Partitions[0].ErrorCode == 0
		})
		const offsets = "kafka_coordinator_group_groupmetadatamanager_numoffsets"
		n.awaitMetric(offsets, 1)
		n.awaitMetric(`klamm_group_lag_records{group="g",topic="t"}`, 2)
		deleted := ask[*kmsg.DeleteTopicsResponse](n, &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}})
		n.mustSucceed(deleted.Topics[0].ErrorCode, nil)
		n.awaitMetric(offsets, 0)
	})
}
