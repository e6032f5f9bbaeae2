package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/internal/repair"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A replica that the broker finds at its start is unconfirmed until it is in the ISR again.
// Meanwhile it counts as whole only if its directory shows that nothing can be missing. The
// previous broker process must have found the replica whole. It must also have shut down cleanly,
// or left its writes in the page cache of the same boot and mount. flush_mode.go has the evidence for topics whose
// appends it has synced.

// origin describes how the broker found a replica at startup.
type origin struct {
	// newDirectory is set if the metadata named a directory that the broker no longer has.
	newDirectory bool
	// neverWritten is set if the log was missing, but nothing says that it ever had records.
	neverWritten bool
	// reached is an offset that the log had reached and has lost, or 0.
	reached int64
}

// startup is what this broker knows of the previous broker process.
type startup struct {
	// These do not change after NewManager. reached is storage.Store.ShortLogs.
	boots   map[*storage.Dir]bootfile.Record
	mounts  map[*storage.Dir]string
	flushed map[*storage.Dir]storage.FlushedTopics
	reached map[protocol.TopicPartition]int64

	// unconfirmed holds the unconfirmed replicas.
	unconfirmed partitionSet[origin]
	// compares is set while the active controller uses the log reports for elections.
	compares atomic.Bool
	// recorded is closed once this process has tried to record itself in the directories.
	recorded chan struct{}

	mu sync.Mutex // a leaf
	// previous describes the broker's previous registration, once a controller has responded.
	previous *logreport.Ack

	// exceptions has the directories in which this process has recorded its boot, each with the number of
	// replicas that the record excepts. Only the maintenance goroutine uses it.
	exceptions map[*storage.Dir]int
	// hasExceptions is set if a confirmed replica may change a record.
	hasExceptions atomic.Bool
}

func (s *startup) read(logs *storage.Store) {
	s.boots, s.flushed = map[*storage.Dir]bootfile.Record{}, map[*storage.Dir]storage.FlushedTopics{}
	s.mounts, s.exceptions = map[*storage.Dir]string{}, map[*storage.Dir]int{}
	s.reached, s.recorded = logs.ShortLogs(), make(chan struct{})
	for _, d := range logs.Dirs() {
		if d.Err() != nil {
			continue
		}
		s.mounts[d] = bootfile.MountOf(d.Path(), d.Device())
		if boot, ok := d.BootRecord(); ok {
			s.boots[d] = boot
		}
		if topics, ok := d.FlushedTopics(); ok {
			s.flushed[d] = topics
		}
	}
}

func (r *storeRecovery) logUnknownMounts() {
	for _, d := range r.logs.Dirs() {
		if d.Device() != 0 && d.Err() == nil && r.startup.mounts[d] == "" {
			r.log.Info().Str("path", d.Path()).Msg("the log directory " + bootfile.UnknownMount)
		}
	}
}

func (s *startup) previousRegistration() (previous logreport.Ack, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.previous == nil {
		return logreport.Ack{PreviousEpoch: -1}, false
	}
	return *s.previous, true
}

// keptAllWrites reports whether a directory has all that earlier processes wrote to it for a replica.
func (r *storeRecovery) keptAllWrites(d *storage.Dir, p *Partition) bool {
	previous, _ := r.startup.previousRegistration()
	cleanEpoch, clean := d.CleanShutdown()
	boot, ok := r.startup.boots[d]
	switch {
	case previous.PreviousEpoch < 0:
		return false
	case !ok: // Kafka and older releases record no boot
		return clean && cleanEpoch == previous.PreviousEpoch
	case boot.BrokerEpoch < previous.PreviousEpoch, boot.Excepts(p.topicID, p.tp.Partition), boot.WasMissing(p.tp):
		return false
	}
	return r.startup.wasShutDown(d) || r.hasSamePageCache(d, p)
}

// wasShutDown reports whether the process that a directory names has shut down cleanly. The clean shutdown of a later
// process says nothing of a reboot before it.
func (s *startup) wasShutDown(d *storage.Dir) bool {
	cleanEpoch, clean := d.CleanShutdown()
	return s.boots[d].IsSynced || (clean && cleanEpoch == s.boots[d].BrokerEpoch)
}

// hasSamePageCache reports whether the page cache has kept the writes of the process that a directory names.
func (r *storeRecovery) hasSamePageCache(d *storage.Dir, p *Partition) bool {
	// After a failed write to the disk, the kernel may drop the pages at any time.
	if log, ok := r.logs.Get(p.tp); ok && log.Recovery().Unwritten {
		return false
	}
	return r.startup.boots[d].SharesPageCache(r.cfg.BootID, r.startup.mounts[d])
}

// restoredFromCopy reports whether the broker has served clients since all of its directories
// were last shut down. One such directory among others may only have been offline.
func (r *storeRecovery) restoredFromCopy() bool {
	previous, _ := r.startup.previousRegistration()
	return previous.Served && !slices.ContainsFunc(r.logs.Dirs(), func(d *storage.Dir) bool {
		epoch, clean := d.CleanShutdown()
		return !clean || epoch < 0 || epoch >= previous.PreviousEpoch
	})
}

// recordProcess leaves the evidence for the next process, once the previous one is known.
func (r *storeRecovery) recordProcess() {
	if _, known := r.startup.previousRegistration(); !known {
		return
	}
	r.saveBoots()
	if !wait.IsClosed(r.startup.recorded) {
		r.saveFlushedTopics() // the topics of the previous process need not wait for the syncs
		close(r.startup.recorded)
	}
	r.settleFlushMode()
}

// recordWait limits how long a heartbeat waits for recordProcess. It is far below a session timeout.
const recordWait = 250 * time.Millisecond

// awaitRecord delays the report that gets this broker elected. From then on, the evidence of the previous
// process no longer counts, so a crash before recordProcess would be reported as a loss.
func (r *storeRecovery) awaitRecord() {
	if wait.IsClosed(r.startup.recorded) {
		return
	}
	r.notify()
	select {
	case <-r.startup.recorded:
	case <-time.After(recordWait):
	}
}

// saveBoots records this process in each directory, with the replicas that are not known to be whole.
func (r *storeRecovery) saveBoots() {
	s := &r.startup
	for _, d := range r.logs.Dirs() {
		saved, isSaved := s.exceptions[d]
		if (isSaved && saved == 0) || d.Err() != nil {
			continue
		}
		record := bootfile.Record{BootID: r.cfg.BootID, Mount: s.mounts[d], BrokerEpoch: r.cfg.ISR.Epoch()}
		for p := range s.unconfirmed.all() {
			if !r.keptAllWrites(d, p) {
				s.hasExceptions.Store(true)
				record.Except = append(record.Except, bootfile.ReplicaName(p.topicID, p.tp.Partition))
			}
		}
		if isSaved && saved == len(record.Except) { // The list only shrinks.
			continue
		}
		slices.Sort(record.Except)
		if err := d.SaveBootRecord(record); err != nil {
			r.log.Debug().Err(err).Msg("cannot record the boot; retrying")
		} else {
			s.exceptions[d] = len(record.Except)
		}
	}
}

func (r *storeRecovery) noteOrigins(plan plan, img *metadata.Image) {
	for _, s := range plan.changed {
		p := s.partition
		o := origin{reached: r.startup.reached[p.tp]}
		if !r.hasLog(p) {
			o.newDirectory = !repair.IsWithdrawn(s.after, p.local) && !directoryOnline(img, s.after, p.local)
			wasMissing := func(d *storage.Dir) bool { return r.startup.boots[d].WasMissing(p.tp) }
			o.neverWritten = !o.newDirectory && o.reached == 0 && !slices.ContainsFunc(r.logs.Dirs(), wasMissing)
		}
		r.startup.unconfirmed.add(p, o)
	}
}

// openLog opens a replica's log. A log that the broker should have had at its start, and has
// to create or take from a stray directory, is incomplete.
func (r *storeRecovery) openLog(p *Partition, after *metadata.Partition) (partitionLog, int64, error) {
	expected := r.startup.unconfirmed.has(p) && !p.hasOpened()
	missing, unopened := expected && !r.hasLog(p), expected && r.logs.Unopened(p.tp)
	log, checkpointed, err := p.openLog(r.cfg.Store, after)
	if err != nil {
		return nil, 0, err
	}
	disk := log.local()
	// An empty log that replaces an unopened directory says nothing about the records that the broker has had.
	replacesUnopened := unopened && disk.LEO() == 0
	wasIncomplete := expected && disk.Incomplete()
	if missing || replacesUnopened || wasIncomplete {
		err = disk.MarkIncomplete()
	}
	return log, checkpointed, err
}

// forgetOrigin ends the doubt about a replica.
func (r *storeRecovery) forgetOrigin(p *Partition) {
	if r.startup.unconfirmed.remove(p) && r.startup.hasExceptions.Load() {
		r.notify()
	}
}

func (r *storeRecovery) completeness(p *Partition, log *storage.Log, config *TopicConfig) logreport.State {
	o, unconfirmed := r.startup.unconfirmed.get(p)
	switch {
	case log == nil && unconfirmed && config.Refusal == nil:
		return logreport.Incomplete // it may yet start empty
	case log == nil:
		return 0
	case !unconfirmed:
		return logreport.Whole
	case o.newDirectory:
		return logreport.Incomplete | logreport.NewDirectory
	case log.Incomplete(), r.startup.boots[log.Dir()].WasMissing(p.tp): // A crash may have preceded the mark.
		return logreport.Incomplete
	case r.keptAllWrites(log.Dir(), p), r.syncedAllWrites(log.Dir(), p.topicID):
		return logreport.Whole
	}
	return 0
}

// addEvidence adds to the report of a log that is not whole what may have happened to it.
func (r *storeRecovery) addEvidence(p *Partition, l *logreport.Log) {
	o, unconfirmed := r.startup.unconfirmed.get(p)
	log, isOpen := r.logs.Get(p.tp)
	if !unconfirmed || !isOpen || l.State&(logreport.Whole|logreport.Offline) != 0 {
		return
	}
	if o.reached > l.LEO {
		l.Reached = o.reached
	}
	mayHaveLostWrites := func(d *storage.Dir) bool { return !r.keptAllWrites(d, p) }
	switch boot := r.startup.boots[log.Dir()]; {
	case r.restoredFromCopy():
		l.State |= logreport.OldCopy
	case o.neverWritten && l.LEO == 0 && !slices.ContainsFunc(r.logs.Dirs(), mayHaveLostWrites):
		l.State |= logreport.NeverCreated
	case r.startup.wasShutDown(log.Dir()): // it has not crashed
	case boot.BootID != "" && !r.hasSamePageCache(log.Dir(), p):
		l.State |= logreport.Rebooted
		l.IsSameBoot = boot.BootID == r.cfg.BootID
	}
}

// describeLog returns what elections need to know of a replica.
func (p *Partition) describeLog(r recovery) logreport.Log {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := logreport.Log{
		TopicID:       p.topicID,
		Partition:     p.tp.Partition,
		LeaderEpoch:   p.state.LeaderEpoch,
		End:           logreport.End{LastEpoch: -1},
		PreviousEpoch: -1,
	}
	log := p.onlineLogLocked()
	out.State = r.completeness(p, log, p.config)
	if log == nil {
		out.State |= logreport.Offline
		return out
	}
	out.Directory, out.LEO, out.HighWatermark = log.Dir().ID(), log.LEO(), p.highWatermark
	for _, d := range slices.Backward(log.Damage()) {
		if d.Suspected {
			continue
		}
		out.State |= logreport.Damaged
		if d.To >= out.LEO {
			out.LEO = min(out.LEO, d.From)
		} else if d.To > p.highWatermark {
			out.DamageEnd = max(out.DamageEnd, d.To)
		}
	}
	if out.LEO > 0 {
		out.LastEpoch, out.EpochStart = epochBefore(log, out.LEO)
	}
	if out.EpochStart > log.LogStartOffset() {
		out.PreviousEpoch = log.EpochFor(out.EpochStart - 1)
	}
	if out.LEO < log.LEO() {
		out.State &^= logreport.Whole
	}
	return out
}
