package api

import (
	"testing"
	"time"
)

func TestUnregisteredObserverIsListedOnlyIfItFetchesAgain(t *testing.T) {
	var o observers
	now := time.Now()
	o.note(replicaKey{id: 4}, 1, 0, 0, now)
	o.note(replicaKey{id: 5}, 1, 0, 0, now)
	o.forget(4)
	if all := o.list(1, now); len(all) != 1 || all[0].id != 5 {
		t.Fatalf("the observers are %v, want only 5", all)
	}
	o.note(replicaKey{id: 4}, 1, 0, 0, now)
	if all := o.list(1, now); len(all) != 2 {
		t.Fatalf("the observers are %v, want 4 and 5", all)
	}
}
