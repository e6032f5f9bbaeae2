package chart

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// controllers returns a pod for each word: "old" or "new", and then "-down" unless it is ready.
func controllers(states string) (pods []pod) {
	for i, state := range strings.Fields(states) {
		pods = append(pods, pod{
			member: member{controller: true, index: i}, name: fmt.Sprint(i), uid: fmt.Sprint(i, state[:3]), phase: "Running",
			ready: !strings.HasSuffix(state, "-down"), outdated: strings.HasPrefix(state, "old"),
		})
	}
	return pods
}

func TestPodsThatAreReplacedWithoutACheck(t *testing.T) {
	for _, test := range []struct {
		name, pods string
		begun      bool
		policy     Policy
		want       string // the pods, or "wait"
	}{
		{"ready pods need the check", "old old old", false, CanStop, ""},
		{"a rollback replaces all broken pods", "old-down old-down new-down", false, CanStop, "0 1"},
		{"a pending pod halts the upgrade", "new-down old old", false, CanStop, "wait"},
		{"a bad revision does not spread to pods that lose the quorum", "new-down old-down old-down", true, CanStop, "wait"},
		{"pods that fail later go one at a time", "new old-down old-down", true, CanStop, "1"},
		{"without can-stop, a bad revision still halts", "new-down old old", true, OneAtATime, "wait"},
		{"all at once", "old old-down new", false, AllAtOnce, "0 1"},
		{"a surplus pod must be gone first", "old old old new", true, CanStop, "wait"},
	} {
		r := &rollout{Hook: &Hook{Release: Release{Controllers: 3, Policy: test.policy}}, begun: test.begun, together: test.policy == AllAtOnce, restarts: make(map[string]int)}
		pods, err := r.replaceableUnchecked(controllers(test.pods))
		var got []string
		for _, p := range pods {
			got = append(got, p.name)
		}
		if err != nil {
			got = append(got, "wait")
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %v (%v), want %q", test.name, got, err, test.want)
		}
	}
}

func TestOnlyRestartsDuringTheRolloutFailIt(t *testing.T) {
	r := &rollout{Hook: &Hook{Release: Release{Controllers: 2}}, restarts: make(map[string]int)}
	pods := controllers("new-down old")
	for restarts := 10; restarts <= 10+maxRestarts; restarts++ {
		pods[0].restarts = restarts
		if _, err := r.replaceableUnchecked(pods); errors.Is(err, errCrashing) != (restarts == 10+maxRestarts) {
			t.Errorf("after %d restarts: %v", restarts, err)
		}
	}
}

func TestNodeIDs(t *testing.T) {
	for id, want := range map[int32]member{0: {true, 0}, 6: {true, 6}, 100: {false, 0}, 109: {false, 9}, 1010: {false, 10}} {
		if got, ok := memberOf(id); !ok || got != want || want.id() != id {
			t.Errorf("node %d is %v (%t), want %v", id, got, ok, want)
		}
	}
	for _, id := range []int32{-1, 7, 10, 110, 1001} {
		if got, ok := memberOf(id); ok {
			t.Errorf("node %d is %v, but the chart has no such node", id, got)
		}
	}
}

func TestPodsAreComparedWithTheirStatefulSet(t *testing.T) {
	var sets []kubeapi.StatefulSet
	var found []kubeapi.Pod
	object := func(name string, index int, revision, more string) string {
		return fmt.Sprintf(`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}, "metadata": {"name": %q, %s "labels": {
			"app.kubernetes.io/component": "broker", "apps.kubernetes.io/pod-index": "%d", "controller-revision-hash": %q}}}`, name, more, index, revision)
	}
	err := errors.Join(
		json.Unmarshal([]byte(`[{"metadata": {"name": "k-broker", "generation": 2}, "spec": {"replicas": 4}, "status": {"observedGeneration": 2, "updateRevision": "b"}}]`), &sets),
		json.Unmarshal([]byte("["+strings.Join([]string{
			object("k-broker-3", 3, "b", ""), object("k-broker-0", 0, "a", ""), object("debug", 0, "a", ""), object("k-broker-1", 1, "a", `"deletionTimestamp": "now",`),
		}, ",")+"]"), &found))
	if err != nil {
		t.Fatal(err)
	}
	r := Release{Name: "k", Brokers: 4}
	want := []pod{
		{member: member{index: 0}, name: "k-broker-0", phase: "Running", ready: true, outdated: true},
		{member: member{index: 1}, name: "k-broker-1", phase: "terminating"},
		{member: member{index: 2}, name: "k-broker-2", phase: "missing"},
		{member: member{index: 3}, name: "k-broker-3", phase: "Running", ready: true},
	}
	if got, err := r.combine(sets, found); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	sets[0].Metadata.Generation++
	if _, err := r.combine(sets, found); !errors.Is(err, errNotObserved) {
		t.Errorf("with a status that is out of date: %v", err)
	}
}

func TestHooksLogInAsANodeDoes(t *testing.T) {
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`
	props, err := properties.Parse(strings.NewReader(`process.roles=broker
		node.id=100
		listeners=BROKER://:9092
		inter.broker.listener.name=BROKER
		controller.listener.names=CONTROLLER
		controller.quorum.voters=0@localhost:9093
		listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
		sasl.enabled.mechanisms=PLAIN
		sasl.mechanism.inter.broker.protocol=PLAIN
		listener.name.broker.plain.sasl.jaas.config=` + login))
	if err != nil {
		t.Fatal(err)
	}
	node, err := config.Parse("server.properties", props)
	if err != nil {
		t.Fatal(err)
	}
	got := node.ClientProperties(node.Listeners.Broker[0], "sasl.mechanism.inter.broker.protocol")
	if got["security.protocol"] != "SASL_PLAINTEXT" || got["sasl.mechanism"] != "PLAIN" || got["sasl.jaas.config"] != login {
		t.Errorf("got %v", got)
	}
}
