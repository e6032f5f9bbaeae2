//go:build integration

package quorum

import (
	"slices"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// quorum is the output of klamm cluster quorum status --json.
type quorum struct {
	Leader, Epoch int32
	HighWatermark int64
	Snapshot      *struct{ EndOffset, Bytes int64 }
	SnapshotError string
	Voters        []replica
	Observers     []replica
}

type replica struct {
	Node         int32
	LogEndOffset int64
	Lag, LagMs   int64
}

func nodes(replicas []replica) []int32 {
	var ids []int32
	for _, r := range replicas {
		ids = append(ids, r.Node)
	}
	return ids
}

// Every broker and controller reports the same quorum. A paused voter lags in the report, and so
// does a paused observer (B195 of package regressions).
func TestQuorumStatus(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartSplit(t, make([]harness.Kind, 3), make([]harness.Kind, 2), "auto.create.topics.enable=false",
		"offsets.topic.replication.factor=2", "metadata.log.max.record.bytes.between.snapshots=3000"))
	for _, name := range []string{"a", "b", "c"} {
		createTopic(w, name, 3, 2)
	}
	w.Await("a snapshot", func() bool {
		return clustertest.Decode[quorum](w.T, "quorum", "status", "--json", "--bootstrap-server", w.Nodes[0].Address).Snapshot != nil
	})
	first := clustertest.Decode[quorum](w.T, "quorum", "status", "--json", "--bootstrap-server", w.Nodes[0].Address)
	for _, n := range w.All() {
		args := []string{"--bootstrap-server", n.Address}
		if n.Address == "" {
			args = []string{"--bootstrap-controller", n.Controller}
		}
		q := clustertest.Decode[quorum](w.T, append([]string{"quorum", "status", "--json"}, args...)...)
		if q.Leader != first.Leader || q.Epoch != first.Epoch || q.HighWatermark < first.HighWatermark || q.SnapshotError != "" ||
			q.Snapshot == nil || q.Snapshot.Bytes <= 0 ||
			!slices.Equal(nodes(q.Voters), []int32{101, 102, 103}) || !slices.Equal(nodes(q.Observers), []int32{1, 2}) {
			t.Errorf("%v say %+v, and %s %+v", args, q, w.Nodes[0].Address, first)
		}
	}

	voter := int32(101)
	if first.Leader == voter {
		voter = 102
	}
	stalled := []*harness.Node{w.Controllers[voter-101], w.Nodes[1]}
	for _, n := range stalled {
		n.Signal(syscall.SIGSTOP)
	}
	w.Await("both behind", func() bool {
		q := clustertest.Decode[quorum](w.T, "quorum", "status", "--json", "--bootstrap-server", w.Nodes[0].Address)
		return behind(q.Voters, voter) && behind(q.Observers, 2)
	})
	for _, n := range stalled {
		n.Signal(syscall.SIGCONT)
	}
	w.Await("nobody behind", func() bool {
		q := clustertest.Decode[quorum](w.T, "quorum", "status", "--json", "--bootstrap-server", w.Nodes[0].Address)
		return !slices.ContainsFunc(slices.Concat(q.Voters, q.Observers), func(r replica) bool { return r.Lag > 1 })
	})

	clustertest.Kill(w.Controllers...)
	if out, text, ok := harness.Run(t, "quorum", "status", "--bootstrap-server", w.Nodes[0].Address, "--timeout", "1s"); ok {
		t.Errorf("without controllers this is the quorum:\n%s", out)
	} else {
		check.Contains(t, text, "no response within 1s: ")
	}
}

func behind(replicas []replica, node int32) bool {
	return slices.ContainsFunc(replicas, func(r replica) bool { return r.Node == node && r.Lag > 0 && r.LagMs > 0 })
}
