package coordinator

import (
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/broker/replica"
)

func TestAfterCommitWaitsForTheHighWatermarkOfItsOwnEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		defer w.end()
		w.topic(1, 2)
		synctest.Wait()
		ran := make(chan Shard, 2)
		replicate := func(offset int64) {
			synctest.Wait()
			if len(ran) != 0 {
				t.Fatal("it ran before the commit")
			}
			if _, err := w.partition().Fetch(replica.FetchRequest{Offset: offset, Replica: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		w.c.Tell(announced{ran})
		replicate(1)
		shard := <-ran
		w.c.Tell(announced{ran})
		synctest.Wait()
		w.lead(1)
		replicate(2)
		if len(ran) != 0 || !shard.Ended() {
			t.Error("the shard's work has outlived its epoch")
		}
	})
}
