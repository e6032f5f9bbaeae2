package sharedsync

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeBacklogLastsUntilTheKernelHasWrittenIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Backlog
		b.add(1 << 30)
		if b.tryClear(time.Now().Add(writebackTime - time.Second)) {
			t.Error("a sync is allowed before the writeback")
		}
		if !b.tryClear(time.Now().Add(writebackTime)) {
			t.Error("no sync is allowed after the writeback")
		}
	})
}
