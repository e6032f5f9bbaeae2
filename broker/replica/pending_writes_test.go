package replica

import "testing"

func TestOneHangingWriteShowsAmongOverlappingOnes(t *testing.T) {
	var w pendingWrites
	busy := w.begin()
	poll := func() int {
		next := w.begin()
		busy.Add(-1)
		busy = next
		return w.poll()
	}
	for range 5 {
		if polls := poll(); polls != 0 {
			t.Fatalf("writes that return were pending for %d polls", polls)
		}
	}
	hanging := w.begin()
	for want := range 5 {
		if polls := poll(); polls != want {
			t.Fatalf("pending for %d polls, want %d", polls, want)
		}
	}
	if hanging.Add(-1); poll() != 0 {
		t.Error("the write is pending after it has returned")
	}
}
