package tier

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/remote"
)

// fill reserves one block of a new partition, and completes its download.
func fill(t *testing.T, c *cache, size int64, ahead bool) []*block {
	c.mu.Lock()
	d := &download{owner: c.stateLocked(new(partition), 0), ahead: ahead, running: true, wanted: time.Now().Add(time.Hour)}
	d.owner.downloads[0] = d
	c.mu.Unlock()
	blocks, _ := c.reserve(t.Context(), d, d.plan(&remote.Index{Blocks: []remote.Block{{End: 10, Size: size}}}, remote.Segment{}, 10))
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(d.owner.downloads, 0)
	for _, b := range blocks {
		b.data, b.wanted = c.buffer(size), time.Now()
		c.unpinLocked(b)
	}
	return blocks
}

func TestDownloadsWaitUntilBlocksAreReadOrAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(2 * bufferStep)
		first := fill(t, c, bufferStep, false)
		if fill(t, c, bufferStep, true) != nil {
			t.Fatal("reading ahead has taken the last memory")
		}
		fill(t, c, bufferStep, false)
		done := make(chan []*block, 2) // neither download blocks on it
		expect := func(when string, completed int, used int64) {
			t.Helper()
			if synctest.Wait(); len(done) != completed || c.used != used*bufferStep {
				t.Fatalf("%s: %d downloads are complete with %d bytes, want %d with %d", when, len(done), c.used, completed, used*bufferStep)
			}
		}
		serve := func() func(int64) {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.serveLocked(first, 1).Done
		}
		for _, size := range []int64{bufferStep, 3 * bufferStep} {
			go func() { done <- fill(t, c, size, false) }()
			expect("with unread blocks", 0, 2)
		}
		serve()(5)
		expect("after half a block was read", 0, 2)
		slow := serve()
		serve()(10)
		expect("while a response uses the block", 0, 2)
		slow(10)
		expect("after the block was read", 1, 2)
		c.expire(time.Now().Add(shortHoldTime + tick))
		expect("after the readers have gone", 2, 3)
		c.expire(time.Now().Add(holdTime + tick))
		expect("while their readers may come back", 2, 3)
		c.expire(time.Now().Add(pausedHoldTime + tick))
		if expect("when idle", 2, 0); len(c.partitions) > 0 {
			t.Errorf("%d partitions are left", len(c.partitions))
		}
	})
}

func TestAStalledResponseLosesOnlyMemoryThatIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(bufferStep)
		response := c.serveLocked(fill(t, c, bufferStep, false), 1)
		c.expire(time.Now().Add(time.Hour))
		done := make(chan []*block, 1)
		go func() { done <- fill(t, c, bufferStep, false) }()
		synctest.Wait()
		if c.expire(time.Now().Add(stuckTime)); response.Data == nil {
			t.Fatal("the response has lost its memory before a download was stuck")
		}
		c.expire(time.Now().Add(stuckTime + tick))
		if blocks := <-done; len(blocks) != 1 || len(c.served) > 0 {
			t.Errorf("the download has %d blocks, and %d responses are left", len(blocks), len(c.served))
		}
	})
}
