package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/broker/internal/repair"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A replica that the broker finds at its start is unconfirmed until it is in the ISR again.
// Meanwhile it counts as whole only if its directory shows that nothing can be missing. The
// previous broker process must have found the directory whole. It must also have shut down cleanly,
// synced every append, or left its writes in the page cache of the same boot.

// origin describes how the broker found a replica at startup. Partition.mu guards it.
type origin struct {
	unconfirmed bool
	// newDirectory is set if the metadata named a directory that the broker no longer has.
	newDirectory bool
	// neverWritten is set if the log was missing, but nothing says that it ever had records.
	neverWritten bool
}

// startup is what the manager knows of the previous broker process.
type startup struct {
	// boots and missing do not change after NewManager.
	boots   map[*storage.Dir]storage.Boot
	missing map[protocol.TopicPartition]bool

	// unconfirmed counts the unconfirmed replicas.
	unconfirmed atomic.Int64
	// compares is set while the active controller uses the log reports for elections.
	compares atomic.Bool

	mu sync.Mutex // a leaf
	// previous describes the broker's previous registration, once a controller has responded.
	previous *logreport.Ack

	// Only the maintenance goroutine uses these. saved holds the directories in which this process
	// has recorded its boot. untrusted holds those that record that no process has found them
	// whole.
	saved, untrusted map[*storage.Dir]bool
}

func (s *startup) read(logs *storage.Store) {
	s.boots, s.saved, s.missing = map[*storage.Dir]storage.Boot{}, map[*storage.Dir]bool{}, logs.MissingLogs()
	s.untrusted = map[*storage.Dir]bool{}
	for _, d := range logs.Dirs() {
		if d.Err() != nil {
			continue
		}
		if boot, ok := d.LastBoot(); ok {
			s.boots[d] = boot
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

// keptAllWrites reports whether a directory has all that earlier processes wrote to it. With
// synced, only the writes that they synced count.
func (m *Manager) keptAllWrites(d *storage.Dir, synced bool) bool {
	previous, _ := m.startup.previousRegistration()
	cleanEpoch, clean := d.CleanShutdown()
	boot, ok := m.startup.boots[d]
	switch {
	case previous.PreviousEpoch < 0:
		return false
	case !ok: // Kafka and older releases record no boot
		return clean && cleanEpoch == previous.PreviousEpoch
	case boot.BrokerEpoch < previous.PreviousEpoch:
		return false
	}
	// The clean shutdown of a later process says nothing of a reboot before it.
	return clean && cleanEpoch == boot.BrokerEpoch || synced || boot.ID != "" && boot.ID == m.cfg.BootID
}

// restoredFromCopy reports whether the broker has served clients since all of its directories
// were last shut down. One such directory among others may only have been offline.
func (m *Manager) restoredFromCopy() bool {
	previous, _ := m.startup.previousRegistration()
	return previous.Served && !slices.ContainsFunc(m.logs.Dirs(), func(d *storage.Dir) bool {
		epoch, clean := d.CleanShutdown()
		return !clean || epoch < 0 || epoch >= previous.PreviousEpoch
	})
}

// saveBoots records this process in each directory whose logs are known to be whole.
func (m *Manager) saveBoots() {
	if _, known := m.startup.previousRegistration(); !known || m.logs == nil || !m.started.Load() {
		return
	}
	for _, d := range m.logs.Dirs() {
		if m.startup.saved[d] || d.Err() != nil {
			continue
		}
		var err error
		if _, recorded := m.startup.boots[d]; m.startup.unconfirmed.Load() == 0 || m.keptAllWrites(d, false) {
			err = d.SaveBoot(storage.Boot{ID: m.cfg.BootID, BrokerEpoch: m.cfg.ISR.Epoch()})
			m.startup.saved[d] = err == nil
		} else if !recorded && !m.startup.untrusted[d] {
			// Without any boot, the next process would trust this one's clean shutdown.
			err = d.SaveBoot(storage.Boot{BrokerEpoch: -1})
			m.startup.untrusted[d] = err == nil
		}
		if err != nil {
			m.log.Debug().Err(err).Msg("cannot record the boot; retrying")
		}
	}
}

// noteOrigins marks the replicas of the first image, before their logs are opened.
func (m *Manager) noteOrigins(plan plan, img *metadata.Image) {
	if m.logs == nil {
		return
	}
	for _, s := range plan.changed {
		p := s.partition
		o := origin{unconfirmed: true}
		if !m.hasLog(p) {
			o.newDirectory = !repair.IsWithdrawn(s.after, p.local) && !directoryOnline(img, s.after, p.local)
			o.neverWritten = !o.newDirectory && !m.startup.missing[p.tp]
		}
		p.mu.Lock()
		p.origin = o
		p.mu.Unlock()
	}
	m.startup.unconfirmed.Store(int64(len(plan.changed)))
}

// openLog opens a replica's log. A log that the broker should have had at its start, and has
// to create or take from a stray directory, is incomplete.
func (m *Manager) openLog(p *Partition, after *metadata.Partition) (partitionLog, int64, error) {
	p.mu.Lock()
	expected := p.origin.unconfirmed && p.log == nil
	p.mu.Unlock()
	missing, unopened := expected && !m.hasLog(p), expected && m.logs.Unopened(p.tp)
	log, checkpointed, err := p.openLog(m.cfg.Store, after)
	if err != nil {
		return nil, 0, err
	}
	if disk := log.local(); disk != nil && (missing || unopened && disk.LEO() == 0 || expected && disk.Incomplete()) {
		err = disk.MarkIncomplete()
	}
	return log, checkpointed, err
}

// confirm marks a replica as complete once it is in the ISR of a partition with a leader.
func (m *Manager) confirm(p *Partition, log partitionLog, after *metadata.Partition) {
	if after.Leader == protocol.NoNode || !slices.Contains(after.ISR, p.local) {
		return
	}
	m.forgetOrigin(p)
	if disk := log.local(); disk != nil && disk.Incomplete() {
		m.maintenance.complete.add(p, struct{}{})
		m.maintenance.notify()
	}
}

func (m *Manager) forgetOrigin(p *Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.origin.unconfirmed && m.startup.unconfirmed.Add(-1) == 0 {
		m.maintenance.notify()
	}
	p.origin = origin{}
}

// markComplete clears the marks of confirmed replicas. It syncs their logs, so Apply leaves
// it to the maintenance goroutine. A loss is recorded first, because the mark is its evidence.
func (m *Manager) markComplete() {
	for _, p := range sortedPartitions(m.maintenance.complete.all()) {
		p.mu.Lock()
		log, undecided := p.onlineLogLocked(), p.logMayChangeLocked()
		p.mu.Unlock()
		if log == nil || !undecided && !m.losses.unsaved.has(p) && log.MarkComplete() == nil {
			m.maintenance.complete.remove(p)
		}
	}
}

// describeLog returns what elections need to know of a replica.
func (m *Manager) describeLog(p *Partition) logreport.Log {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := logreport.Log{TopicID: p.topicID, Partition: p.tp.Partition, LeaderEpoch: p.leaderEpoch, End: logreport.End{LastEpoch: -1}, PreviousEpoch: -1}
	log := p.onlineLogLocked()
	if log == nil {
		out.State = logreport.Offline
		if p.origin.unconfirmed && p.config.Refusal == nil {
			out.State |= logreport.Incomplete // it may yet start empty
		}
		return out
	}
	out.Directory, out.LEO, out.HighWatermark = log.Dir().ID(), log.LEO(), p.highWatermark
	for _, r := range slices.Backward(log.Damage()) {
		if r.Suspected {
			continue
		}
		if out.State |= logreport.Damaged; r.To >= out.LEO {
			out.LEO = min(out.LEO, r.From)
		} else if r.To > p.highWatermark {
			out.DamageEnd = max(out.DamageEnd, r.To)
		}
	}
	if out.LEO > 0 {
		out.LastEpoch, out.EpochStart = epochBefore(log, out.LEO)
	}
	if out.EpochStart > log.LogStartOffset() {
		out.PreviousEpoch = log.EpochFor(out.EpochStart - 1)
	}
	switch {
	case !p.origin.unconfirmed:
		out.State |= logreport.Whole
	case p.origin.newDirectory:
		out.State |= logreport.Incomplete | logreport.NewDirectory
	case log.Incomplete():
		out.State |= logreport.Incomplete
	case m.keptAllWrites(log.Dir(), p.config.Log.FlushMessages == 1):
		out.State |= logreport.Whole
	}
	if out.LEO < log.LEO() {
		out.State &^= logreport.Whole
	}
	return out
}
