package replica

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// register completes the first heartbeat, in which the controller names the previous broker epoch.
func (h *hosted) register(previous protocol.BrokerEpoch) {
	h.manager.LogReportAnswered(logreport.Ack{PreviousEpoch: previous, Served: previous >= 0}, true)
	h.manager.recovery.maintain(true)
}

// startAgain starts the next process, and registers it.
func (h *hosted) startAgain() {
	h.startWith(h.image)
	h.register(h.epoch - 1)
}

func (h *hosted) kill()     { h.fs = h.mem().Kill() }
func (h *hosted) cutPower() { h.fs, h.boot = h.mem().Crash(nil), h.boot+" again" }

func (h *hosted) loseLeader() { h.elect(protocol.NoNode, 1) }

// report returns the heartbeat's description of the partition, which must have no leader.
func (h *hosted) report() logreport.Log {
	h.t.Helper()
	logs := h.manager.LogReport().Logs
	if len(logs) != 1 {
		h.t.Fatalf("the heartbeat reports %+v, want one log", logs)
	}
	return logs[0]
}

func TestReportSaysWhatMayHaveHappenedToALog(t *testing.T) {
	removeLog := func(h *hosted) { noError(h.t, h.fs.RemoveAll("/data/t-0")) }
	for name, c := range map[string]struct {
		stop    func(*hosted)
		state   logreport.State
		reached int64
	}{
		"a clean shutdown and a reboot": {stop: func(h *hosted) { h.shutDown(h.epoch); h.cutPower() }, state: logreport.Whole},
		"a kill":                        {stop: (*hosted).kill, state: logreport.Whole},
		"a power cut":                   {stop: (*hosted).cutPower, state: logreport.Rebooted},
		"a power cut and then a clean shutdown": {stop: func(h *hosted) {
			h.cutPower()
			h.startAgain()
			h.shutDown(h.epoch)
		}},
		"a clean shutdown, and power cuts during the next two starts": {stop: func(h *hosted) {
			h.shutDown(h.epoch)
			served := h.epoch
			for range 2 {
				h.start()
				h.cutPower()
			}
			h.epoch = served
		}, state: logreport.Whole},
		"a removed log": {stop: func(h *hosted) { h.shutDown(h.epoch); removeLog(h) }, state: logreport.Incomplete, reached: 2},
		"a removed log, and a crash once the checkpoints have forgotten it": {stop: func(h *hosted) {
			h.shutDown(h.epoch)
			removeLog(h)
			served := h.epoch
			h.startWith(h.image)
			h.cutPower()
			removeLog(h) // as if another missing log had been created first
			h.epoch = served
		}, state: logreport.Incomplete},
		"a removed log, and a kill before its successor is marked": {stop: func(h *hosted) {
			h.shutDown(h.epoch)
			removeLog(h)
			served := h.epoch
			h.start()
			_, err := h.store.Create(protocol.TopicPartition{Topic: "t"}, firstTopic, nil)
			noError(h.t, err)
			h.kill()
			h.epoch = served
		}, state: logreport.Incomplete},
		"a log that is put back after an early shutdown": {stop: func(h *hosted) {
			const aside = "/data/t-0.0123456789abcdef0123456789abcdef-stray"
			served := h.epoch
			h.shutDown(served)
			noError(h.t, h.fs.Rename("/data/t-0", aside))
			h.start()
			h.shutDown(-1)
			noError(h.t, h.fs.Rename(aside, "/data/t-0"))
			h.epoch = served
		}, state: logreport.Whole},
		"a log that no checkpoint names": {
			stop:  func(h *hosted) { h.kill(); removeLog(h) },
			state: logreport.Incomplete | logreport.NeverCreated,
		},
		"a clean shutdown of Kafka, which records no boot": {
			stop:  func(h *hosted) { h.shutDown(h.epoch); noError(h.t, sidefile.Boot.Remove(h.fs, "/data")) },
			state: logreport.Whole,
		},
		"a kill of Kafka": {stop: func(h *hosted) { h.kill(); noError(h.t, sidefile.Boot.Remove(h.fs, "/data")) }},
		"a new log directory": {stop: func(h *hosted) {
			h.change(func(c *record.PartitionChange) { c.Directories = []protocol.UUID{{8}, {7}} })
			h.kill()
			removeLog(h)
		}, state: logreport.Incomplete | logreport.NewDirectory},
		"an old copy": {stop: func(h *hosted) { h.shutDown(h.epoch); h.epoch++ }, state: logreport.OldCopy},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.register(-1)
			h.write(timed(1, 2))
			noError(t, h.log().FlushAll())
			h.loseLeader()
			wantEqual(t, "the state before the restart", h.report().State, logreport.Whole)
			c.stop(h)
			h.startAgain()
			report := h.report()
			wantEqual(t, "the state", report.State, c.state)
			wantEqual(t, "the lost offset", report.Reached, c.reached)

			h.elect(1, 1)
			h.runQueuedSyncs()
			h.loseLeader()
			wantEqual(t, "the state after it has been in the ISR", h.report().State, logreport.Whole)
		})
	}
}

func TestCleanShutdownSaysNothingOfTheNextProcessThatServes(t *testing.T) {
	for name, hasRecordedItself := range map[string]bool{"with its record": true, "without its record": false} {
		h := newHosted(t)
		h.register(-1)
		h.write(timed(1, 2))
		h.loseLeader()
		h.shutDown(h.epoch)
		if h.startWith(h.image); hasRecordedItself {
			h.register(h.epoch - 1)
		}
		h.cutPower()
		h.startAgain()
		wantEqual(t, "the log is whole "+name, h.report().State.Has(logreport.Whole), false)
	}
}

func TestReportTellsANewMountFromAReboot(t *testing.T) {
	h := newHosted(t)
	h.register(-1)
	h.loseLeader()
	h.kill()
	boot, _ := bootfile.Read(h.fs, "/data")
	boot.Mount = "an earlier mount"
	noError(t, boot.Write(h.fs, "/data"))
	h.startAgain()
	if report := h.report(); report.State != logreport.Rebooted || !report.IsSameBoot {
		t.Errorf("after a new mount, the report is %+v", report)
	}
	h.cutPower()
	h.startAgain()
	wantEqual(t, "the boot is the same after a power cut", h.report().IsSameBoot, false)
}

func TestFirstHeartbeatKeepsTheBrokerFencedUntilItsLogsAreReported(t *testing.T) {
	h := newHosted(t)
	h.loseLeader()
	h.restart(h.image)
	if report := h.manager.LogReport(); !report.Unfinished || len(report.Logs) > 0 || h.manager.LogReportDue() {
		t.Errorf("before the controller has named the previous registration, the report is %+v", report)
	}
	h.register(1)
	wantEqual(t, "a report is due", h.manager.LogReportDue(), true)
	h.report()
	wantEqual(t, "a report is due after it was sent", h.manager.LogReportDue(), false)
	h.elect(2, 2)
	wantEqual(t, "the reported logs of partitions with a leader", len(h.manager.LogReport().Logs), 0)
}

func TestReportEndsBeforeADamagedTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t)
		h.register(-1)
		h.write(timed(1))
		h.elect(1, 1)
		h.write(timed(1))
		h.setISR(1, 2)
		h.write(timed(1), timed(1), timed(1))
		h.loseLeader()
		wantReport := func(state logreport.State, leo, damageEnd int64) {
			t.Helper()
			wantEqual(t, "the report", h.report(), logreport.Log{
				TopicID: firstTopic, LeaderEpoch: 2, End: logreport.End{LastEpoch: 1, LEO: leo}, EpochStart: 1,
				HighWatermark: 2, DamageEnd: damageEnd, Directory: protocol.UUID{9}, State: state,
			})
		}
		h.runStore()
		wantReport(logreport.Whole, 5, 0)
		h.damage(0)
		wantReport(logreport.Whole|logreport.Damaged, 5, 0)
		h.damage(2)
		wantReport(logreport.Whole|logreport.Damaged, 5, 3)
		h.damage(4)
		wantReport(logreport.Damaged, 4, 3)
	})
}

func TestOfflineReplicaIsReportedWithItsError(t *testing.T) {
	h := newHosted(t)
	h.register(-1)
	h.loseLeader()
	h.p().fail(errDisk)
	wantEqual(t, "the state", h.report().State, logreport.Offline)
	wantEqual(t, "the error", h.manager.DescribeReplica(h.p().TopicPartition()).Error, errDisk.Error())
	_, err := h.p().ActiveProducers()
	wantError(t, "a request for its producers", err, protocol.ErrKafkaStorageError)
}

func (h *hosted) setFlushMode(on bool) {
	h.reconfigure(func(c *TopicConfig) {
		if c.Log.FlushMessages = 100; on {
			c.Log.FlushMessages = 1
		}
	})
}

func TestLogIsWholeAfterAPowerCutOnlyIfEveryRecordWasSynced(t *testing.T) {
	maintain := func(h *hosted) { h.manager.recovery.maintain(true) }
	for name, c := range map[string]struct {
		then    func(*hosted)
		isWhole bool
	}{
		"the earlier records are not synced yet": {func(*hosted) {}, false},
		"they are synced":                        {maintain, true},
		"the topic has left flush mode":          {func(h *hosted) { maintain(h); h.setFlushMode(false) }, false},
		"an earlier power cut":                   {func(h *hosted) { maintain(h); h.cutPower(); h.startAgain() }, true},
		"an earlier power cut before the sync":   {func(h *hosted) { h.cutPower(); h.startAgain() }, false},
		"a kill before the sync":                 {func(h *hosted) { h.kill(); h.startAgain() }, true},
		"a start that never registered":          {func(h *hosted) { maintain(h); h.kill(); h.startWith(h.image); maintain(h); h.epoch-- }, true},
		"a replica that was added later": {func(h *hosted) {
			maintain(h)
			h.apply(&record.Partition{TopicID: firstTopic, PartitionID: 1, Leader: 1, Replicas: brokerIDs{1}, ISR: brokerIDs{1}})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.register(-1)
			h.write(timed(1, 2))
			h.loseLeader()
			h.setFlushMode(true)
			c.then(h)
			h.cutPower()
			h.startAgain()
			report := h.report()
			wantEqual(t, "whole", report.State.Has(logreport.Whole), c.isWhole)
			if c.isWhole {
				wantEqual(t, "the LEO", report.LEO, 2)
			}
		})
	}
}

func TestNewTopicInFlushModeIsListedBeforeItsFirstRecord(t *testing.T) {
	h := newHosted(t)
	h.register(-1)
	h.topic.Log.FlushMessages = 1
	h.apply(topicRecords("u", 2, 1)...)
	listed := func() string {
		list, _ := h.store.Dirs()[0].FlushedTopics()
		return fmt.Sprint(list)
	}
	wantEqual(t, "the list", listed(), fmt.Sprintf("{1 [%s]}", protocol.UUID{2}))

	h.manager.recovery.maintain(true)
	writes := h.mem().Ops()
	h.manager.recovery.maintain(true)
	wantEqual(t, "the writes of a round without changes", h.mem().Ops()-writes, 0)

	// A full volume delays the change of the list.
	h.mem().SetHook(func(op vfs.Op) error {
		if op.Kind == "create" && strings.Contains(op.Path, sidefile.Flushed.Name) {
			return syscall.ENOSPC
		}
		return nil
	})
	h.apply(topicRecords("v", 3, 1)...)
	h.manager.recovery.maintain(true)
	wantEqual(t, "the list on a full volume", listed(), "{0 []}")
	h.mem().SetHook(nil)
	h.manager.recovery.maintain(true)
	wantEqual(t, "the list with space", listed(), fmt.Sprintf("{1 [%s %s]}", protocol.UUID{2}, protocol.UUID{3}))

	h.apply(&record.RemoveTopic{TopicID: protocol.UUID{2}}, &record.RemoveTopic{TopicID: protocol.UUID{3}})
	h.manager.recovery.maintain(true)
	wantEqual(t, "the list after the deletion", listed(), "{0 []}")
}

func (h *hosted) wantLossReason(want string) {
	h.t.Helper()
	losses := h.manager.Losses()
	if want == "" && len(losses) > 0 || want != "" && (len(losses) != 1 || !strings.Contains(losses[0].Reason, want)) {
		h.t.Errorf("the losses are %v, want one that says %q", losses, want)
	}
}

// Kafka's controller does not describe an unclean election, so the elected broker must.
func TestLeaderRecordsAnElectionThatMayHaveLostRecords(t *testing.T) {
	electHere := func(h *hosted) {
		h.change(func(c *record.PartitionChange) { c.Leader, c.ISR, c.LeaderRecovery = 1, brokerIDs{1}, recovering })
	}
	fenceOther := func(h *hosted) { h.apply(&record.RegisterBroker{BrokerID: 2, Fenced: true}) }
	startWithoutLog := func(h *hosted, compares bool) {
		h.shutDown(h.epoch)
		noError(h.t, h.fs.RemoveAll("/data/t-0"))
		h.startWith(h.image)
		h.manager.LogReportAnswered(logreport.Ack{PreviousEpoch: 1}, compares)
	}
	for name, c := range map[string]struct {
		run    func(*hosted)
		reason string
	}{
		"a clean election":           {func(h *hosted) { fenceOther(h); h.elect(1, 1) }, ""},
		"all replicas are available": {func(h *hosted) { h.apply(&record.RegisterBroker{BrokerID: 2}); electHere(h) }, ""},
		"another replica is fenced":  {func(h *hosted) { fenceOther(h); electHere(h) }, "brokers [2], which may have more"},
		"it was the last leader": {func(h *hosted) {
			fenceOther(h)
			h.change(func(c *record.PartitionChange) { c.LastKnownELR = brokerIDs{1} })
			electHere(h)
		}, ""},
		"a reassignment is adding it": {func(h *hosted) {
			h.change(func(c *record.PartitionChange) { c.AddingReplicas, c.RemovingReplicas = brokerIDs{1}, brokerIDs{2} })
			electHere(h)
		}, "before a reassignment had brought it in sync"},
		"its log was missing":                   {func(h *hosted) { startWithoutLog(h, true); electHere(h) }, "missing or cut short"},
		"the controller has not seen that":      {func(h *hosted) { startWithoutLog(h, false); h.elect(1, 1) }, "missing or cut short"},
		"the controller has compared that log":  {func(h *hosted) { startWithoutLog(h, true); h.elect(1, 1) }, ""},
		"it has started from an old copy":       {func(h *hosted) { h.shutDown(h.epoch); h.epoch++; h.startAgain(); electHere(h) }, "an old copy"},
		"an old copy follows a complete leader": {func(h *hosted) { h.shutDown(h.epoch); h.epoch++; h.startAgain(); h.elect(2, 2) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.write(timed(1, 2))
			h.elect(protocol.NoNode, 2)
			c.run(h)
			h.wantLossReason(c.reason)
			h.manager.recovery.maintain(true)
			h.wantLossReason(c.reason)
			h.runQueuedSyncs()
			h.restart(h.image)
			h.wantLossReason(c.reason)
		})
	}
}

func TestLossWithTheSameReasonIsRecordedOnce(t *testing.T) {
	h := newHosted(t)
	noError(t, h.manager.RecordLoss(h.p(), 3, "one"))
	noError(t, h.manager.RecordLoss(h.p(), 4, "one"))
	h.wantLosses("3-3 in 0 batches")
	noError(t, h.manager.RecordLoss(h.p(), 3, "another"))
	h.wantLosses("3-3 in 0 batches, 3-3 in 0 batches")
	h.p().fail(errDisk)
	wantError(t, "an offline replica", h.manager.RecordLoss(h.p(), 3, "third"), protocol.ErrNotLeaderForPartition)
}

func TestReplicaThatRejoinsTheISRIsRecordedAsWholeAtOnce(t *testing.T) {
	h := newHosted(t)
	h.register(-1)
	noError(t, h.log().FlushAll())
	h.elect(2, 2)
	h.cutPower()
	h.startAgain()
	<-h.manager.maintenance.wake // of the registration
	h.setISR(2, 1)
	wantEqual(t, "the maintenance is due", len(h.manager.maintenance.wake), 1)
	h.manager.recovery.maintain(true)
	boot, _ := h.store.Dirs()[0].BootRecord()
	wantEqual(t, "the exceptions of the boot record", len(boot.Except), 0)
}
