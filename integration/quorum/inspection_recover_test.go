//go:build integration

package quorum

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

// activeController is the node that leads, by klamm cluster quorum status.
func activeController(w *harness.World) *harness.Node {
	w.T.Helper()
	out := harness.MustRun(w.T, "quorum", "status", "--bootstrap-server", strings.Join(w.Bootstrap(), ","))
	for i, n := range w.Nodes {
		if strings.Contains(out, ": controller "+string(rune('1'+i))+" leads") {
			return n
		}
	}
	w.T.Fatalf("nobody leads:\n%s", out)
	return nil
}

// Two of three combined nodes are lost permanently. The third becomes the only voter and keeps all
// its records, including those that only its Raft store held. Two nodes with new disks join it and
// get the same metadata (B074 of package regressions).
func TestRecover(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartCluster(t, 3, "auto.create.topics.enable=false", "offsets.topic.replication.factor=3",
		"metadata.log.max.record.bytes.between.snapshots=4000", "broker.session.timeout.ms=3000",
		"metadata.max.idle.interval.ms=0")) // an uncommitted no-op would keep the topic below out of the store
	createTopic(w, "orders", 3, 3)
	createTopic(w, "users", 1, 3)
	w.Produce("orders", clustertest.Numbered("value", 100)...)
	before := topicMetadata(w, "orders").TopicID

	survivor := activeController(w)
	others := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *harness.Node) bool { return n == survivor })
	if _, text, ok := harness.Run(t, "metadata", "recover", survivor.Data()); ok {
		t.Error("a running node's directory is recovered")
	} else {
		check.Contains(t, text, "a process holds "+survivor.Data(), "stop its node first")
	}
	// This topic never reaches a majority, so only the leader's store has it.
	for _, n := range others {
		n.Signal(syscall.SIGSTOP)
	}
	createInVain(w, survivor, "half")
	clustertest.Kill(w.Nodes...)

	if _, text, ok := harness.Run(t, "metadata", "recover", w.Nodes[0].Data(), w.Nodes[1].Data(), w.Nodes[2].Data()); ok {
		t.Error("a quorum is recovered that has a majority")
	} else {
		check.Contains(t, text, "a majority: nothing is lost")
	}
	had := files(t, survivor.Data())
	plan := harness.MustRun(w.T, "metadata", "recover", survivor.Data())
	check.Contains(t, plan, "The longest is "+survivor.Data(), "these are missing: ", "may never have been committed", "Nothing was changed.")
	if now := files(t, survivor.Data()); !maps.Equal(had, now) {
		t.Error("without --yes something has changed")
	}
	done := harness.MustRun(w.T, "metadata", "recover", "--yes", survivor.Data())
	check.Contains(t, done, "is the only voter of a new quorum now", "controller.quorum.voters=", "klamm manual docs/operate/runbook.md#a-lost-quorum")
	check.Equal(t, "prints steps of its own", strings.Contains(done, "\n1. "), false)
	keptAside(t, had, survivor.Data())

	voters := quorumVoters(t, done)
	if _, port, _ := strings.Cut(survivor.Controller, ":"); !strings.HasSuffix(voters, "@localhost:"+port) {
		t.Errorf("the survivor listens at %s, and is said to at %s", survivor.Controller, voters)
	}
	survivor.Configure("controller.quorum.voters=" + voters)
	survivor.Restart()
	check.Contains(t, harness.MustRun(w.T, "metadata", "show", "--fields", survivor.Data(), "topics/half/partitions/0"), "replicas")
	check.Contains(t, harness.MustRun(w.T, "metadata", "show", survivor.Data(), "configs/topics/orders"), "retention.ms: 7200000")
	if now := topicMetadata(w, "orders").TopicID; now != before {
		t.Errorf("orders has the id %v, and had %v", now, before)
	}
	createTopic(w, "new", 1, 1)

	// The survivor was killed too, so according to the metadata the last in-sync replicas were on
	// the lost disks. An unclean election uses what is left.
	w.Await("the survivor leads every partition", func() bool {
		electAll(w, 1)
		return !slices.ContainsFunc(topicMetadata(w, "orders").Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != nodeID(w, survivor) })
	})
	w.Consume("orders", 100)

	// The others return with new disks: one as a broker, and one also as a voter once the quorum is
	// dynamic.
	broker, both := others[0], others[1]
	broker.Configure("process.roles=broker", "listeners=PLAINTEXT://"+broker.Address, "controller.quorum.voters="+voters)
	broker.Controller = ""
	broker.Wipe()
	broker.Restart()
	upgradeKRaft(w)
	_, address, _ := strings.Cut(voters, "@")
	both.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+address)
	both.WipeDynamic()
	both.Restart()
	harness.MustRun(w.T, "quorum", "add", strconv.Itoa(int(nodeID(w, both))), "--bootstrap-server", survivor.Address)
	status := harness.MustRun(w.T, "quorum", "status", "--bootstrap-server", survivor.Address)
	check.Contains(t, status, fmt.Sprintf("leader    %d ", nodeID(w, survivor)), fmt.Sprintf("voter     %d ", nodeID(w, both)), fmt.Sprintf("observer  %d ", nodeID(w, broker)))
	w.AwaitISR("orders", 1, 2, 3)
	// They lead their preferred partitions again, so the controller knows their new disks.
	w.Await("every partition under its preferred leader", func() bool {
		electAll(w, 0)
		return !slices.ContainsFunc(topicMetadata(w, "orders").Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] })
	})
	w.Produce("orders", clustertest.Numbered("value", 10)...)
	w.Consume("orders", 110)
	w.SameMetadata(w.All()...)
}

// createInVain sends CreateTopics to a controller that has lost its followers, and waits until the
// request is in its store.
func createInVain(w *harness.World, n *harness.Node, name string) {
	w.T.Helper()
	client := clustertest.NewClient(w.T, n.Address, kgo.RequestRetries(0))
	defer client.Close()
	store := filepath.Join(n.Data(), "__cluster_metadata-0", "raft.db")
	ctx, cancel := context.WithTimeout(context.Background(), w.Patience)
	defer cancel()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		_, _ = client.Broker(int(nodeID(w, n))).Request(ctx, requests.CreateTopics(requests.Topic(name, 1, 1))) // cannot succeed
	}()
	w.Await("the request in "+store, func() bool {
		content, err := os.ReadFile(store)
		return err == nil && strings.Contains(string(content), name)
	})
	// The store writes its pages before it commits them, so the bytes alone prove nothing.
	w.Await("the store to commit the request", func() bool {
		copied := w.T.TempDir()
		if os.CopyFS(copied, os.DirFS(n.Data())) != nil {
			return false // a temporary file has disappeared
		}
		plan, _, _ := harness.Run(w.T, "metadata", "recover", copied)
		return strings.Contains(plan, "may never have been committed")
	})
	cancel()
	<-answered
}

func nodeID(w *harness.World, n *harness.Node) int32 { return int32(slices.Index(w.Nodes, n) + 1) }

// electAll requests elections of all partitions: 0 is preferred, and 1 unclean.
func electAll(w *harness.World, kind int8) {
	w.T.Helper()
	harness.Ask[*kmsg.ElectLeadersResponse](w, &kmsg.ElectLeadersRequest{ElectionType: kind, TimeoutMillis: int32(w.Patience / time.Millisecond)})
}

// upgradeKRaft makes the quorum a dynamic one.
func upgradeKRaft(w *harness.World) {
	w.T.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: "kraft.version", MaxVersionLevel: 1, UpgradeType: 1}
	req.FeatureUpdates = append(req.FeatureUpdates, update)
	resp := harness.Ask[*kmsg.UpdateFeaturesResponse](w, req)
	if resp.ErrorCode != 0 {
		w.T.Fatalf("kraft.version is not upgraded: %+v", resp)
	}
}

// quorumVoters extracts the setting from the command's advice.
func quorumVoters(t *testing.T, advice string) string {
	t.Helper()
	_, after, ok := strings.Cut(advice, "controller.quorum.voters=")
	value, _, _ := strings.Cut(after, "\n")
	if !ok {
		t.Fatalf("no voters in:\n%s", advice)
	}
	return value
}

// keptAside checks that all files are still there, under their names or others.
func keptAside(t *testing.T, had map[string]string, dir string) {
	t.Helper()
	now := slices.Collect(maps.Values(files(t, dir)))
	for path, content := range had {
		if !slices.Contains(now, content) {
			t.Errorf("nothing has the content of %s any more", path)
		}
	}
}

// A dynamic quorum loses two of its three voters permanently. After the recovery the survivor is
// the only voter, and other voters can be added.
func TestRecoverDynamic(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartDynamic(t, 3, 0, 1, "auto.create.topics.enable=false", "offsets.topic.replication.factor=1",
		"metadata.log.max.record.bytes.between.snapshots=4000", noIdleRecords))
	createTopic(w, "orders", 3, 1)
	w.Produce("orders", clustertest.Numbered("value", 10)...)
	killEqualControllers(w)
	survivor, again := w.Controllers[1], w.Controllers[0]
	done := harness.MustRun(w.T, "metadata", "recover", "--yes", survivor.Data())
	check.Contains(t, done, "controller.quorum.bootstrap.servers="+survivor.Controller, "runbook.md#a-lost-quorum")
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", survivor.Data()), "voters of a dynamic quorum: ")
	survivor.Restart()
	createTopic(w, "under-the-survivor", 1, 1)
	w.Consume("orders", 10)
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", survivor.Data()), "voters of a dynamic quorum: 102 (")
	again.WipeDynamic()
	again.Restart()
	harness.MustRun(w.T, "quorum", "add", "101", "--bootstrap-controller", survivor.Controller)
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", "--bootstrap-controller", survivor.Controller), "leader    102 ", "voter     101 ", "observer  1 ")
	createTopic(w, "with-another", 1, 1)
	w.Controllers = w.Controllers[:2]
	w.SameMetadata(w.All()...)
	survivor.Kill()
	survivor.Restart()
	createTopic(w, "after-a-restart", 1, 1)

	// With a dynamic quorum, a broker's directory does not record its own listener.
	clustertest.Kill(w.All()...)
	heir := w.Nodes[0]
	if _, text, ok := harness.Run(t, "metadata", "recover", "--yes", heir.Data()); ok {
		t.Error("a directory is recovered that says nowhere where its controller listens")
	} else {
		check.Contains(t, text, "--listener NAME://HOST:PORT")
	}
	heir.Controller = survivor.Controller
	harness.MustRun(w.T, "metadata", "recover", "--yes", "--listener", "CONTROLLER://"+heir.Controller, heir.Data())
	heir.Configure("process.roles=broker,controller", "listeners=PLAINTEXT://"+heir.Address+",CONTROLLER://"+heir.Controller,
		"controller.quorum.bootstrap.servers="+heir.Controller)
	heir.Restart()
	w.Consume("orders", 10)
	createTopic(w, "under-a-broker", 1, 1)
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", "--bootstrap-controller", heir.Controller), "leader  1 ")
}

// Two of three controllers are lost, and then the last. The brokers keep running at first, and one
// of them finally becomes the controller.
func TestRecoverUnderBrokers(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, []harness.Kind{"", "", ""}, []harness.Kind{"", ""}, "auto.create.topics.enable=false",
		"offsets.topic.replication.factor=2", "metadata.log.max.record.bytes.between.snapshots=4000", "broker.session.timeout.ms=3000", noIdleRecords)
	w := newWorld(t, c)
	createTopic(w, "orders", 3, 2)
	w.Produce("orders", clustertest.Numbered("value", 100)...)

	killEqualControllers(w)
	survivor := w.Controllers[0]
	voters := quorumVoters(t, harness.MustRun(w.T, "metadata", "recover", "--yes", survivor.Data()))
	survivor.Configure("controller.quorum.voters=" + voters)
	survivor.Restart()
	createTopic(w, "under-the-survivor", 1, 2)
	w.AwaitISR("orders", 1, 2)
	w.Consume("orders", 100)
	w.Controllers = w.Controllers[:1]
	w.SameMetadata(w.All()...)
	check.Contains(t, harness.MustRun(w.T, "quorum", "status", "--bootstrap-controller", survivor.Controller), "controller 101 leads", "observer  1 ", "observer  2 ")

	// All controllers are gone.
	clustertest.Kill(w.All()...)
	heir := w.Nodes[0]
	done := harness.MustRun(w.T, "metadata", "recover", "--yes", w.Nodes[0].Data(), w.Nodes[1].Data())
	if strings.Contains(done, w.Nodes[1].Data()+" (node 2) is the only voter") {
		heir = w.Nodes[1]
	}
	heir.Controller = survivor.Controller
	voters = strings.Replace(quorumVoters(t, done), "HOST:PORT", heir.Controller, 1)
	for _, n := range w.Nodes {
		n.Configure("controller.quorum.voters=" + voters)
	}
	heir.Configure("process.roles=broker,controller", "listeners=PLAINTEXT://"+heir.Address+",CONTROLLER://"+heir.Controller)
	w.Controllers = nil
	w.Restart()
	createTopic(w, "under-a-broker", 1, 2)
	w.AwaitISR("orders", 1, 2)
	w.Consume("orders", 100)
	w.SameMetadata(w.All()...)
}

const noIdleRecords = "metadata.max.idle.interval.ms=0"

// killEqualControllers kills the controllers once each has all records, so that any of them can be
// recovered. A running broker refuses one that lacks a committed record. It needs noIdleRecords.
func killEqualControllers(w *harness.World) {
	w.T.Helper()
	w.SameMetadata(w.All()...)
	clustertest.Kill(w.Controllers...)
}
