//go:build integration

package strace

import "testing"

func TestExitIsSeenWhileStraceHoldsTheMainThread(t *testing.T) {
	for _, c := range []struct {
		name, stat string
		exited     bool
	}{
		{"running", "9968 (klamm) S 9936 9936 9291 0 -1 4194304 0", false},
		{"in a delayed write", "9968 (klamm) t 9936 9936 9291 0 -1 4194304 0", false},
		{"exited during a delayed write", "9968 (klamm) t 9936 9936 9291 0 -1 4195336 0", true},
		{"zombie", "9968 (klamm) Z 9936 9936 9291 0 -1 4227084 0", true},
		{"unreadable", "", false},
	} {
		if got := ShowsExit(c.stat); got != c.exited {
			t.Errorf("%s: ShowsExit = %v, want %v", c.name, got, c.exited)
		}
	}
}
