package replica

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

var firstTopic = protocol.UUID{1}

// formerLeader has offsets 0 to 5 in three batches, of which the first two are committed.
func formerLeader(t *testing.T) (*node, *Partition) {
	n := newNode(t)
	n.apply(&record.RegisterBroker{BrokerID: 1, LogDirs: []protocol.UUID{n.store.Dirs()[0].ID()}})
	n.apply(topicRecords("t", 1, 1)...)
	n.appendTo(1, 2)
	n.appendTo(1, 2)
	n.change(func(c *record.PartitionChange) { c.ISR = []protocol.NodeID{1, 2} })
	n.appendTo(1, 2)
	p, _ := n.manager.Partition(firstTopic, 0)
	return n, p
}

func (n *node) change(edits ...func(*record.PartitionChange)) {
	n.t.Helper()
	var changes []record.Record
	for _, edit := range edits {
		c := record.NewPartitionChange(firstTopic, 0)
		edit(c)
		changes = append(changes, c)
	}
	n.apply(changes...)
}

func electCleanly(c *record.PartitionChange) { c.Leader, c.ISR = 2, []protocol.NodeID{2} }

// electUncleanly has already ended the recovery state, as a follower may find it.
var electUncleanly = []func(*record.PartitionChange){
	func(c *record.PartitionChange) { c.Leader, c.ISR = protocol.NoNode, []protocol.NodeID{1} },
	func(c *record.PartitionChange) { electCleanly(c); c.LeaderRecovery = recovering },
	func(c *record.PartitionChange) { c.LeaderRecovery = 0 },
}

func recoveryOf(m *Manager) *storeRecovery { return m.recovery.(*storeRecovery) }

func truncate(p *Partition, offset int64) error {
	at, _ := p.Position()
	return p.Truncate(at, 0, offset)
}

func (n *node) wantLosses(want string) {
	n.t.Helper()
	var got []string
	for _, l := range n.manager.Losses() {
		got = append(got, fmt.Sprintf("%d-%d in %d batches", l.From, l.To, l.Bytes/int64(len(records(2)))))
	}
	if strings.Join(got, ", ") != want {
		n.t.Fatalf("the losses are %q, want %q", got, want)
	}
}

func TestTruncationKeepsWhatMayHaveBeenAcknowledged(t *testing.T) {
	clean := []func(*record.PartitionChange){electCleanly}
	for _, c := range []struct {
		name     string
		election []func(*record.PartitionChange)
		offset   int64
		want     string
	}{
		{"an uncommitted tail after a clean election", clean, 4, ""},
		{"the same tail after an unclean election", electUncleanly, 4, "4-6 in 1 batches"},
		{"committed records after any election", clean, 2, "2-6 in 2 batches"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, p := formerLeader(t)
			n.change(c.election...)
			n.restart(n.image) // through a snapshot's records
			p, _ = n.manager.Partition(firstTopic, p.tp.Partition)
			if err := truncate(p, c.offset); err != nil {
				t.Fatal(err)
			}
			n.wantLosses(c.want)
			n.restart(n.image)
			n.wantLosses(c.want)
		})
	}
}

func TestReplicaDoesNotTruncateWhileItsCopyDoesNotFit(t *testing.T) {
	n, p := formerLeader(t)
	n.change(electUncleanly...)
	mem := n.fs.(*vfs.Mem)
	mem.SetHook(func(op vfs.Op) error {
		if filepath.Ext(op.Path) == ".log" && strings.Contains(op.Path, "-delete") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := truncate(p, 0); !errors.Is(err, storage.ErrCopyDoesNotFit) || p.log.LEO() != 6 || len(n.manager.OfflineReplicas()) != 1 {
		t.Fatalf("got %v, log end offset %d and offline replicas %v", err, p.log.LEO(), n.manager.OfflineReplicas())
	}
	n.wantLosses("")

	mem.SetHook(nil)
	if err := truncate(p, 0); err != nil {
		t.Fatal(err)
	}
	n.wantOffline()
	n.wantLosses("0-6 in 3 batches")
	if _, err := n.manager.ReleaseLosses([]string{"/data/t-0", n.manager.Losses()[0].Path}); err != nil {
		t.Fatal(err)
	}
	n.wantLosses("")
	n.wantDirs("t-0")
}

func TestReassignedReplicaIsDeletedOnlyIfRedundant(t *testing.T) {
	remove := func(c *record.PartitionChange) {
		electCleanly(c)
		c.Replicas, c.Directories = []protocol.NodeID{2}, make([]protocol.UUID, 1)
	}
	for name, c := range map[string]struct {
		before [][]func(*record.PartitionChange) // one delta each; the last has the removal too
		strays int
	}{
		"in sync":                                {[][]func(*record.PartitionChange){nil}, 0},
		"an unclean election in the same delta":  {[][]func(*record.PartitionChange){electUncleanly}, 1},
		"not compared since an unclean election": {[][]func(*record.PartitionChange){electUncleanly, nil}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			n, _ := formerLeader(t)
			for i, edits := range c.before {
				if i == len(c.before)-1 {
					edits = append(edits[:len(edits):len(edits)], remove)
				}
				n.change(edits...)
			}
			n.wantStraysWithLosses(c.strays, c.strays)
		})
	}
}

// wantStraysWithLosses counts the whole stray logs, and the recorded losses.
func (n *node) wantStraysWithLosses(logs, losses int) {
	n.t.Helper()
	strays, err := n.store.Strays()
	if err != nil || len(strays) != logs+losses || len(n.manager.Losses()) != losses {
		n.t.Errorf("got the strays %+v and %v, want %d logs and %d losses", strays, err, logs, losses)
	}
}

func TestReplicaThatWasReplacedAfterAnUncleanElectionRecordsALossOnItsReturn(t *testing.T) {
	for losses, election := range [][]func(*record.PartitionChange){{electCleanly}, electUncleanly} {
		n, _ := formerLeader(t)
		missed := metadata.NewDelta(n.image)
		for _, edit := range append(slices.Clone(election), func(c *record.PartitionChange) {
			c.Replicas, c.Directories = []protocol.NodeID{2}, make([]protocol.UUID, 1)
		}) {
			c := record.NewPartitionChange(firstTopic, 0)
			edit(c)
			if err := missed.Replay(c); err != nil {
				t.Fatal(err)
			}
		}
		img := missed.Apply(n.image.Offset()+1, 1, 0)
		for range 2 {
			n.restart(img)
			n.wantStraysWithLosses(1, losses)
		}
	}
}

func TestAddedCompactedReplicaKeepsACopyAfterAnUncleanElection(t *testing.T) {
	n, p := formerLeader(t)
	config := *p.Config()
	config.Log.Compaction.Enabled = true
	p.setConfig(&config)
	n.change(append(electUncleanly[:2:2], func(c *record.PartitionChange) { c.AddingReplicas = []protocol.NodeID{1} })...)
	if p.log.LEO() != 0 {
		t.Fatalf("the replica did not start over: it ends at offset %d", p.log.LEO())
	}
	n.wantLosses("0-6 in 3 batches")
}

func TestStrayReturnsWithItsTopicID(t *testing.T) {
	n, _ := formerLeader(t)
	n.change(func(c *record.PartitionChange) { c.Leader, c.ISR = protocol.NoNode, []protocol.NodeID{1} })
	withTopic := n.image
	n.restart(metadata.Empty())
	n.apply(topicRecords("t", 2, 1)...)
	if log, _ := n.store.Get(protocol.TopicPartition{Topic: "t"}); log.LEO() != 0 {
		t.Fatalf("another topic of that name has %d records", log.LEO())
	}

	n.restart(withTopic)
	if early := n.manager.LogReport(); len(early.Logs) > 0 || !early.Unfinished {
		t.Fatalf("before the controller has responded, the report is %+v", early)
	}
	n.manager.LogReportAnswered(logreport.Ack{PreviousEpoch: 1}, true)
	report := n.manager.LogReport()
	if len(report.Logs) != 1 || report.Logs[0].End != (logreport.End{LastEpoch: 0, LEO: 6}) || report.Logs[0].State != logreport.Incomplete {
		t.Fatalf("the report is %+v, want an incomplete log that ends at offset 6", report)
	}
}

func TestStrayThatMayLackTombstonesDoesNotReplaceALostLog(t *testing.T) {
	for id, wantLEO := range map[protocol.UUID]int64{{15: 1}: 0, {7}: 2} {
		h := newHosted(t)
		h.write(timed(1, 2))
		h.elect(2, 2)
		noError(t, sidefile.Move.Replace(h.fs, h.log().Path(), []byte(id.String())))
		noError(t, h.store.SetAside(h.p().tp))
		h.restart(h.image)
		wantEqual(t, fmt.Sprint("the LEO after a stray with the move ID ", id), h.log().LEO(), wantLEO)
	}
}

func TestReplicaDescribesItsEpochsAndStanding(t *testing.T) {
	n, p := formerLeader(t)
	n.change(func(c *record.PartitionChange) { c.Leader = 1 }, func(c *record.PartitionChange) { c.Leader = 1 })
	n.appendTo(1, 2)
	n.change(
		func(c *record.PartitionChange) { c.ISR = []protocol.NodeID{1} },
		func(c *record.PartitionChange) { c.Leader, c.ISR = protocol.NoNode, []protocol.NodeID{} },
	)
	claim := n.manager.DescribeReplica(p.tp).Claim()
	for _, l := range []logreport.Log{p.describeLog(n.manager.recovery), claim.Log} {
		if l.LastEpoch != 2 || l.EpochStart != 6 || l.PreviousEpoch != 0 || l.HighWatermark < 4 {
			t.Errorf("got %+v, want epoch 2 from offset 6 after epoch 0, with 4 committed records or more", l)
		}
	}
	if want := (logreport.Standing{Complete: true}); claim.Standing != want {
		t.Errorf("the standing is %+v, want %+v", claim.Standing, want)
	}
}

func TestLogIsWholeOnlyAfterAnUnbrokenChainOfProcesses(t *testing.T) {
	for name, c := range map[string]struct {
		boot   bootfile.Record
		synced bool
		want   bool
	}{
		"a crash":                       {bootfile.Record{BootID: "this", Mount: "same", BrokerEpoch: 7}, false, true},
		"a crash of an earlier release": {bootfile.Record{BootID: "this", BrokerEpoch: 7}, false, true},
		"a reboot":                      {bootfile.Record{BootID: "other", BrokerEpoch: 7}, false, false},
		"a reboot in flush mode":        {bootfile.Record{BootID: "other", BrokerEpoch: 7}, true, true},
		"another mount":                 {bootfile.Record{BootID: "this", Mount: "other", BrokerEpoch: 7}, false, false},
		"an old copy of the log":        {bootfile.Record{BootID: "this", BrokerEpoch: 6}, true, false},
		"a crash, and one at the start": {bootfile.Record{BootID: "this", BrokerEpoch: 8}, false, true},
		"a boot that has no identity":   {bootfile.Record{BrokerEpoch: 7}, false, false},
		"an exception for this replica": {bootfile.Record{BootID: "this", BrokerEpoch: 7, Except: []string{bootfile.ReplicaName(firstTopic, 0)}}, false, false},
		"an exception for another":      {bootfile.Record{BootID: "this", BrokerEpoch: 7, Except: []string{bootfile.ReplicaName(firstTopic, 1)}}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			dir := n.store.Dirs()[0]
			if err := dir.SaveBootRecord(c.boot); err != nil {
				t.Fatal(err)
			}
			if c.synced {
				if err := dir.SaveFlushedTopics(storage.FlushedTopics{BrokerEpoch: c.boot.BrokerEpoch, TopicIDs: []string{firstTopic.String()}}); err != nil {
					t.Fatal(err)
				}
			}
			cfg := n.manager.cfg
			cfg.BootID = "this"
			m := NewManager(cfg, n.manager.log)
			m.LogReportAnswered(logreport.Ack{PreviousEpoch: 7}, true)
			recoveryOf(m).startup.mounts[dir] = "same"
			if got := recoveryOf(m).keptAllWrites(dir, &Partition{topicID: firstTopic}) || recoveryOf(m).syncedAllWrites(dir, firstTopic); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// The directory comes from a crash of Kafka or of an earlier release, which record no boot.
func TestDirectoryWithoutABootStaysUntrusted(t *testing.T) {
	n := newNode(t)
	cfg, p := n.manager.cfg, new(Partition)
	cfg.ISR.Epoch = func() protocol.BrokerEpoch { return 8 }
	m := NewManager(cfg, n.manager.log)
	m.LogReportAnswered(logreport.Ack{PreviousEpoch: 7}, true)
	recoveryOf(m).startup.unconfirmed.add(p, origin{})
	m.recovery.maintain(true)
	if boot, ok := n.store.Dirs()[0].LastBoot(); !ok || boot.BrokerEpoch >= 7 {
		t.Errorf("the directory records %+v, %v; want a boot that precedes every registration", boot, ok)
	}
	recoveryOf(m).forgetOrigin(p)
	m.recovery.maintain(true)
	if boot, _ := n.store.Dirs()[0].LastBoot(); boot.BrokerEpoch != 8 {
		t.Errorf("after the replica has joined the ISR, the directory records %+v", boot)
	}
}

func TestBrokerStaysFencedUntilAllUrgentReportsHaveArrived(t *testing.T) {
	var s reportSet
	for i := range int32(logreport.MaxLogs + 1) {
		s.put(&Partition{tp: protocol.TopicPartition{Partition: i}}, true, true)
	}
	for i, heartbeat := range []struct{ unfinished, arrives bool }{{true, false}, {true, true}, {false, true}} {
		if _, _, unfinished := s.next(); unfinished != heartbeat.unfinished {
			t.Fatalf("heartbeat %d: unfinished is %v", i, unfinished)
		}
		if heartbeat.arrives {
			s.acknowledged()
		}
	}
}

func TestLossWaitsForTheLogOfItsReplica(t *testing.T) {
	n, opened := formerLeader(t)
	p := newPartition(opened.tp, opened.topicID, 1, opened.Config(), n.manager)
	recoveryOf(n.manager).losses.unsaved.add(p, storage.Loss{Reason: "elected", From: 6, To: 6})
	n.manager.recovery.maintain(true)
	if !n.manager.recovery.hasUnsavedLoss(p) {
		t.Fatal("the loss was dropped")
	}
	p.become(registration(1, 1, 1), actionLead, opened.log, 0)
	n.manager.recovery.maintain(true)
	n.restart(n.image)
	n.wantLosses("6-6 in 0 batches")
}

func TestLossOfADiscardStaysWhileTheUnaskedBrokerCanReturn(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, isr []protocol.NodeID
		fenced, stays bool
	}{
		"it is out of the ISR":     {replicas: []protocol.NodeID{1, 2}, isr: []protocol.NodeID{1}, stays: true},
		"it is fenced in the ISR":  {replicas: []protocol.NodeID{1, 2}, isr: []protocol.NodeID{1, 2}, fenced: true, stays: true},
		"it is back":               {replicas: []protocol.NodeID{1, 2}, isr: []protocol.NodeID{1, 2}},
		"it is no longer assigned": {replicas: []protocol.NodeID{1, 3}, isr: []protocol.NodeID{1}, fenced: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, p := formerLeader(t)
			for _, loss := range []storage.Loss{{WithoutBroker: new(protocol.NodeID(2))}, {From: 1, To: 2}} {
				if err := n.store.NoteLoss(p.tp, p.log.local(), loss); err != nil {
					t.Fatal(err)
				}
			}
			n.apply(&record.RegisterBroker{BrokerID: 2, Fenced: c.fenced})
			n.change(func(change *record.PartitionChange) {
				change.Replicas, change.ISR, change.Directories = c.replicas, c.isr, make([]protocol.UUID, 2)
			})
			n.restart(n.image)
			losses := n.manager.Losses()
			if _, err := n.manager.ReleaseLosses([]string{losses[0].Path, losses[1].Path}); (err != nil) != c.stays {
				t.Errorf("ReleaseLosses returns %v", err)
			}
			if c.stays {
				n.wantLosses("0-0 in 0 batches")
			} else {
				n.wantLosses("")
			}
		})
	}
}
