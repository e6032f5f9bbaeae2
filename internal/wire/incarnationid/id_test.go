package incarnationid

import "testing"

func TestOnlyAHolderOfTheSameLockReplacesAnIncarnation(t *testing.T) {
	first := New("lock")
	if !Replaces(New("lock"), first) {
		t.Error("the next holder of the lock does not replace the first")
	}
	if Replaces(first, first) || Replaces(New("copy"), first) || Replaces(New(""), New("")) {
		t.Error("an incarnation is replaced without evidence")
	}
}
