package storage

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
)

// sibling creates a log with the default settings of an internal topic in the same store. It follows c's clock.
func (c *compactedLog) sibling(topic string) *compactedLog {
	other := *c
	var err error
	other.Log, err = c.store.Create(tp(topic, 0), protocol.UUID{8}, c.owner)
	check(c.t, err)
	other.configure(func(cfg *LogConfig) {
		*cfg = DefaultLogConfig()
		cfg.Compaction = CompactionConfig{Enabled: true, DeleteRetentionMs: (24 * time.Hour).Milliseconds(), MinDirtyRatio: 0.5}
	})
	return &other
}

// commitOffsets overwrites 100 keys with 100 KB.
func (c *compactedLog) commitOffsets() {
	pairs := make([]string, 100)
	for i := range pairs {
		pairs[i] = fmt.Sprint(i, "=", strings.Repeat("v", 1000))
	}
	c.put(pairs...)
}

func TestInternalTopicsStayCloseToTheirLiveState(t *testing.T) {
	for topic, want := range map[string]int{protocol.OffsetsTopic: 300, protocol.TransactionStateTopic: 300, "changelog": 3500} {
		c := newCompactedLog(t).sibling(topic)
		for range 35 { // 11 of them exceed 1 MiB
			c.commitOffsets()
			c.cleanDue()
		}
		c.verify(topic)
		if got := len(consumeCommitted(t, c.Log)); got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
}

func TestHangingTransactionLeavesFewInternalSegments(t *testing.T) {
	c := newCompactedLog(t).sibling(protocol.OffsetsTopic)
	c.putInTxn(1, "a=1")
	for range 80 {
		c.commitOffsets()
		c.cleanDue()
	}
	if got := c.SegmentCount(); got != 4 {
		t.Errorf("%d segments, want 4", got)
	}
}

func TestInternalTopicsDoNotWaitForAChangelog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changelog := newCompactedLog(t)
		offsets := changelog.sibling(protocol.OffsetsTopic)
		changelog.SetConfig(offsets.cfg)
		for range 30 {
			changelog.commitOffsets()
		}
		check(t, changelog.Roll())
		running := changelog.runCleaner(1000) // the pass takes 100 minutes
		cfg := running.Config()
		cfg.Threads = 1
		running.SetConfig(cfg)
		synctest.Wait()
		offsets.put("a=1", "a=2")
		check(t, offsets.Roll())
		time.Sleep(30 * time.Minute)
		synctest.Wait()
		offsets.expect("a=2")
		if changelog.CompactionState().FirstDirtyOffset > 0 {
			t.Error("the pass over the changelog has ended")
		}
	})
}

func TestInternalMarkersExpireEarly(t *testing.T) {
	const kept, removed = "k= marker marker a=2 marker b=1", "k= a=2 marker b=1"
	for name, test := range map[string]struct {
		topic     string
		wait      time.Duration
		permit    func(*Log, int64, time.Time)
		retention time.Duration // from the second pass on
		due       bool
		want      string
	}{
		"all replicas report": {protocol.OffsetsTopic, 10 * time.Minute, (*Log).PermitEarlyRemoval, 24 * time.Hour, true, removed},
		"too recent":          {protocol.OffsetsTopic, 9 * time.Minute, (*Log).PermitEarlyRemoval, 24 * time.Hour, false, kept},
		"raised retention":    {protocol.OffsetsTopic, time.Minute, (*Log).PermitEarlyRemoval, 48 * time.Hour, false, kept},
		"replica on Kafka":    {protocol.OffsetsTopic, 23 * time.Hour, (*Log).PermitRemoval, 24 * time.Hour, true, kept},
		"other topic":         {"changelog", 23 * time.Hour, (*Log).PermitEarlyRemoval, 24 * time.Hour, false, kept},
	} {
		t.Run(name, func(t *testing.T) {
			world := newCompactedLog(t)
			c := world.sibling(test.topic)
			c.put("k=")
			for i := range 3 {
				c.putInTxn(1, fmt.Sprint("a=", i))
				c.endTxn(1, i == 1)
			}
			c.put("b=1")
			c.cleanAll()
			c.configure(func(cfg *LogConfig) { cfg.Compaction.DeleteRetentionMs = test.retention.Milliseconds() })
			world.wait(test.wait)
			if state := c.CompactionState(); state.NeedsPermit || state.NeedsEarlyPermit != test.due {
				t.Errorf("the state is %+v", state)
			}
			for range 2 {
				test.permit(c.Log, c.LEO(), world.clock)
				c.cleanDue()
				world.wait(time.Second)
			}
			c.expect(test.want)
			c.verify("at the end")
		})
	}
}
