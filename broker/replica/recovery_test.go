package replica

import (
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// wrapStore replaces the manager with one that does not know its store as klamm's own.
func (n *node) wrapStore() {
	cfg := n.manager.cfg
	cfg.Store = struct{ Store }{cfg.Store}
	n.manager = NewManager(cfg, n.manager.log)
}

func TestForeignStoreReportsNoLogsAndKeepsNoLosses(t *testing.T) {
	n := newNode(t)
	n.wrapStore()
	n.apply(topicRecords("t", 1, 1)...)
	n.appendTo(1, 2)
	p, _ := n.manager.Partition(firstTopic, 0)
	n.change(electUncleanly[0])
	n.manager.LogReportAnswered(logreport.Ack{PreviousEpoch: 1}, true)
	if report := n.manager.LogReport(); len(report.Logs) > 0 || report.Unfinished || n.manager.LogReportDue() {
		t.Errorf("the report is %+v", report)
	}
	if state := n.manager.DescribeReplica(p.tp).State; state != logreport.Whole {
		t.Errorf("the replica's state is %v, want whole", state)
	}
	n.change(electUncleanly[1:]...)
	if err := truncate(p, 0); err != nil || p.log.LEO() != 0 {
		t.Fatalf("the truncation ended at offset %d: %v", p.log.LEO(), err)
	}
	n.wantLosses("")
	if err := n.manager.RecordLoss(p, 0, "lost"); err == nil {
		t.Error("RecordLoss claims to have recorded a loss")
	}
}

// Storage marks a log by itself, so the mark must go whatever the store is.
func TestLogIsCompleteAgainOnceItIsInTheISR(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		n := newNode(t)
		if foreign {
			n.wrapStore()
		}
		n.apply(topicRecords("t", 1, 2)...)
		n.change(electCleanly)
		log, _ := n.store.Get(protocol.TopicPartition{Topic: "t"})
		n.runQueuedSyncs()
		if err := log.MarkIncomplete(); err != nil {
			t.Fatal(err)
		}
		for _, isr := range []brokerIDs{{2}, {1, 2}} {
			n.change(func(c *record.PartitionChange) { c.ISR = isr })
			n.runQueuedSyncs()
			if log.Incomplete() != (len(isr) == 1) {
				t.Errorf("foreign store %v, ISR %v: incomplete is %v", foreign, isr, log.Incomplete())
			}
		}
	}
}
