package metadata

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestEqualAssignmentsShareTheirLists(t *testing.T) {
	first := replayAll(t, Empty(), &record.Topic{Name: "a", TopicID: uuid(1)}, partition(uuid(1), 0, 1, 2, 3))
	img := replayAll(t, first, partition(uuid(1), 1, 1, 2, 3), partition(uuid(1), 2, 3, 2, 1))
	topic, _ := img.Topic("a")
	p := slices.Collect(topic.Partitions())
	if &p[0].Replicas[0] != &p[1].Replicas[0] || &p[0].Directories[0] != &p[1].Directories[0] || &p[0].ISR[0] != &p[1].Replicas[0] {
		t.Error("equal lists are not shared")
	}
	if want := []protocol.NodeID{3, 2, 1}; !slices.Equal(p[2].Replicas, want) {
		t.Errorf("got the replicas %v, want %v", p[2].Replicas, want)
	}
	if a, b := append(p[0].Replicas, 4), append(p[1].Replicas, 5); a[3] == b[3] {
		t.Error("an append to one partition's replicas reaches those of another")
	}
}

func TestAssignmentsWithEqualHashesStayApart(t *testing.T) {
	var all assignments
	a := assignment{[]protocol.NodeID{1}, []protocol.UUID{{0: 1}}}
	b := assignment{[]protocol.NodeID{1}, []protocol.UUID{{0: 2}}}
	if a.hash() != b.hash() {
		t.Fatal("the hashes differ")
	}
	for _, want := range []assignment{a, b, a} {
		if got := all.shared(want); !slices.Equal(got.directories, want.directories) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestSharedAssignmentsAreLimited(t *testing.T) {
	var all assignments
	for id := range protocol.NodeID(maxAssignments + 1) {
		all.shared(assignment{replicas: []protocol.NodeID{id}})
	}
	if len(all.byHash) > maxAssignments {
		t.Errorf("%d assignments are kept", len(all.byHash))
	}
}
