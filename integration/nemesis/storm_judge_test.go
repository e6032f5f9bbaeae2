//go:build integration

package nemesis

import (
	"testing"
	"testing/synctest"
	"time"
)

// A removal allows a second owner only of the partitions that the member owned at that time.
func TestJudgeOverlaps(t *testing.T) {
	const (
		owns    = "the owner is assigned the partition"
		other   = "another member is assigned the partition"
		removed = "the coordinator removes the owner"
		loses   = "the owner reports the partition as lost"
	)
	for _, tt := range []struct {
		name      string
		events    []string
		twoOwners int
	}{
		{"live owner", []string{owns, other}, 1},
		{"removed owner", []string{owns, removed, other}, 0},
		{"removed too late", []string{owns, other, removed}, 1},
		{"lost", []string{owns, other, loses}, 0},
		{"rejoined with the same ID", []string{owns, removed, loses, owns, other}, 1},
		{"removed again", []string{owns, removed, loses, owns, removed, other}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStorm(nil)
				a, b := &stormMember{name: "a", group: consumerGroup}, &stormMember{name: "b", group: consumerGroup}
				removals := map[string][]time.Time{}
				for _, event := range tt.events {
					time.Sleep(time.Second)
					switch event {
					case owns:
						s.acquire(a, "id-a", []int32{0})
					case other:
						s.acquire(b, "id-b", []int32{0})
					case removed:
						removals["id-a"] = append(removals["id-a"], time.Now())
					case loses:
						s.release(a, []int32{0}, true)
					}
				}
				s.judgeOverlaps(removals)
				if got := s.report.twoOwners; len(got) != tt.twoOwners {
					t.Errorf("findings %q, want %d", got, tt.twoOwners)
				}
			})
		})
	}
}
