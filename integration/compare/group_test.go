package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestGroupSettlesWhenFairSharesAreAcknowledged(t *testing.T) {
	owners := newOwnership(3)
	a, b := &member{memberID: "a"}, &member{memberID: "b"}
	var settled <-chan struct{}
	step := func(m *member, acknowledged bool, partitions []int32, want bool) {
		t.Helper()
		m.assigned, m.unacknowledged = partitions, !acknowledged
		if err := owners.update(m); err != nil {
			t.Fatal(err)
		}
		got := false
		select {
		case <-settled:
			got = true
		default:
		}
		if got != want {
			t.Fatalf("after %s has %v: settled is %t, want %t", m.memberID, partitions, got, want)
		}
	}
	settled = owners.expect(1)
	step(a, false, []int32{0, 1, 2}, false)
	step(a, true, []int32{0, 1, 2}, true)
	settled = owners.expect(1)
	step(b, true, nil, false)
	step(a, true, []int32{0}, false)
	step(b, true, []int32{1}, false)
	step(b, true, []int32{1, 2}, true)
	if a.assigned = []int32{0, 1}; owners.update(a) == nil {
		t.Error("two owners of a partition are not an error")
	}
}

func TestRecordAcceptedTwiceIsAnError(t *testing.T) {
	complete := false
	accepted := &acceptances{want: 15, complete: func() { complete = true }, ranges: map[int32][]offsetRange{}}
	accepted.add(map[int32][]offsetRange{0: {{5, 9}}}, 0)
	accepted.add(map[int32][]offsetRange{0: {{0, 4}}, 1: {{0, 4}}}, 0)
	if err := accepted.check(); err != nil || !complete {
		t.Errorf("after 15 distinct records: complete %t, error %v", complete, err)
	}
	if accepted.add(map[int32][]offsetRange{0: {{9, 10}}}, 0); accepted.check() == nil {
		t.Error("overlapping ranges are not an error")
	}
}

func TestAcceptanceNeedsItsConfirmation(t *testing.T) {
	s := &shareSession{acquired: map[int32][]offsetRange{0: {{0, 4}}}}
	if s.receive(kmsg.NewPtrShareFetchResponse()) == nil {
		t.Error("a response without the partition confirms the acceptance")
	}
}
