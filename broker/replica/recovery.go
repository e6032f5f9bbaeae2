package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// recovery knows which replicas may have lost records, and which records are lost. It finds out
// whether a log is whole after a restart (completeness.go, flush_mode.go), reports that for elections
// (log_report.go), and lists the losses and keeps copies of them (kept.go).
//
// That needs klamm's own store. With any other Store, the manager has noRecovery.
type recovery interface {
	// noteOrigins marks the replicas of the first image, before their logs are opened.
	noteOrigins(plan plan, img *metadata.Image)
	// openLog returns a replica's log, and opens it the first time.
	openLog(p *Partition, after *metadata.Partition) (log partitionLog, checkpointed int64, err error)
	// maybeSkipMissingStart records missing first segments as a loss, and lets the log begin after
	// them, if nothing can supply the records or depends on them.
	maybeSkipMissingStart(p *Partition, log partitionLog, after *metadata.Partition) error
	// beforeRole is called before a replica takes its role. It reports whether the log comes from
	// an old copy of the broker's directories, and has not been in the ISR since.
	beforeRole(s step, log partitionLog) (oldCopy bool)
	// afterRole is called once it has that role.
	afterRole(s step)
	// track decides whether heartbeats describe a replica from now on. afterRole includes it.
	track(p *Partition, after *metadata.Partition)
	// enterFlushMode is called once replicas sync every append, and leaveFlushMode before they
	// stop that. New replicas must enter it before they take their roles.
	enterFlushMode(entering map[*Partition]flushStart)
	leaveFlushMode(leaving []*Partition)
	// forget is called for a replica that is no longer on this broker.
	forget(p *Partition)
	// keep copies records before they are truncated. It is called without Partition.mu.
	keep(p *Partition, log partitionLog, loss storage.Loss) error
	// saveBacklog stores the range of a replica's unreplicated records for the next start.
	saveBacklog(p *Partition, log *storage.Log, loss storage.Loss) error
	// beforeStray is called before a log becomes a stray. After an error, the log must keep its name.
	beforeStray(tp protocol.TopicPartition) error
	// readLosses updates the list of losses, to which beforeStray or a discard may have added.
	readLosses()
	// maintain does the disk work that the other methods have queued, on the maintenance goroutine.
	// started is set once the first image has been applied.
	maintain(started bool)

	// hasLog reports whether the store has a log of the partition with its topic ID, or a directory
	// that it cannot open.
	hasLog(p *Partition) bool
	// completeness says whether a replica is known to be whole or incomplete. log is nil while it is
	// offline. The caller may hold Partition.mu.
	completeness(p *Partition, log *storage.Log, config *TopicConfig) logreport.State
	hasUnsavedLoss(p *Partition) bool
	// blocked returns the replicas that cannot follow their leader, because a copy of their records
	// does not fit.
	blocked() map[*Partition]error

	// The exported methods of Manager forward to these.
	logReport() logreport.Report
	logReportDue() bool
	logReportAnswered(ack logreport.Ack, compares bool)
	listLosses() []logreport.Loss
	releaseLosses(paths []string) ([]logreport.Loss, error)
	recordLoss(p *Partition, from int64, reason string) error
}

// newRecovery returns the recovery that suits the manager's store.
func (m *Manager) newRecovery() recovery {
	disk, ok := m.cfg.Store.(*diskStore)
	if !ok {
		return noRecovery{&m.cfg}
	}
	r := &storeRecovery{
		cfg:     &m.cfg,
		logs:    disk.logs,
		log:     m.log,
		image:   m.image.Load,
		notify:  m.maintenance.notify,
		writes:  &m.writes[0],
		scanned: time.Now(),
	}
	r.startup.read(r.logs)
	r.logUnknownMounts()
	r.readLosses()
	r.savedBacklogs = r.takeSavedBacklogs()
	return r
}

// storeRecovery is the recovery of a storage.Store. It takes no lock of a partition under its own.
type storeRecovery struct {
	cfg   *Config
	logs  *storage.Store // the store behind cfg.Store
	log   zerolog.Logger
	image func() *metadata.Image
	// notify has maintain called soon.
	notify func()
	// writes counts the disk work for which Apply waits.
	writes *pendingWrites

	startup   startup
	flushMode flushMode
	reports   reportSet
	losses    lossList
	// savedBacklogs has the end offsets of the backlogs at the last shutdown. It is never modified.
	savedBacklogs map[partitionKey]int64
	// lastLeaders are the replicas that last led a partition which has no leader now.
	lastLeaders partitionSet[struct{}]
	// untruncated is the result of blocked.
	untruncated partitionSet[error]
	// scanned is when maintain last read the losses. Only the maintenance goroutine uses it.
	scanned time.Time
}

func (r *storeRecovery) beforeRole(s step, log partitionLog) (oldCopy bool) {
	if s.act != actionUpdate {
		r.untruncated.remove(s.partition) // whether it must truncate depends on the leader
	}
	r.restoreBacklog(s.partition, log)
	oldCopy = r.startup.unconfirmed.has(s.partition) && r.restoredFromCopy()
	r.noteElection(s.partition, log.local(), s.after, oldCopy)
	return oldCopy
}

func (r *storeRecovery) afterRole(s step) {
	p := s.partition
	if slices.Contains(s.after.LastKnownELR, p.local) {
		r.lastLeaders.add(p, struct{}{})
	} else {
		r.lastLeaders.remove(p)
	}
	if isInSync(s.after, p.local) {
		r.forgetOrigin(p)
	}
	r.track(p, s.after)
}

// isInSync reports whether a replica is in the ISR of a partition that has a leader.
func isInSync(p *metadata.Partition, id protocol.NodeID) bool {
	return p.Leader != protocol.NoNode && slices.Contains(p.ISR, id)
}

func (r *storeRecovery) forget(p *Partition) {
	r.forgetOrigin(p)
	r.reports.put(p, false, false)
	r.flushMode.remove(p)
	r.lastLeaders.remove(p)
	r.untruncated.remove(p)
}

// lossInterval is the time between scans of the recorded losses, while there are any. Their copies
// expire, and an operator may remove them.
const lossInterval = 10 * time.Second

func (r *storeRecovery) maintain(started bool) {
	r.saveLosses()
	if started {
		r.recordProcess()
	}
	if r.losses.outdated.Swap(false) || (len(r.losses.saved()) > 0 && time.Since(r.scanned) >= lossInterval) {
		r.readLosses()
		r.scanned = time.Now()
	}
}

func (r *storeRecovery) hasLog(p *Partition) bool {
	log, ok := r.logs.Get(p.tp)
	return (ok && log.TopicID() == p.topicID) || r.logs.Unopened(p.tp)
}

func (r *storeRecovery) hasUnsavedLoss(p *Partition) bool { return r.losses.unsaved.has(p) }
func (r *storeRecovery) blocked() map[*Partition]error    { return r.untruncated.all() }

// noRecovery trusts every log, and records no loss.
type noRecovery struct{ cfg *Config }

func (r noRecovery) openLog(p *Partition, after *metadata.Partition) (partitionLog, int64, error) {
	return p.openLog(r.cfg.Store, after)
}

func (noRecovery) completeness(_ *Partition, log *storage.Log, _ *TopicConfig) logreport.State {
	if log == nil {
		return 0
	}
	return logreport.Whole
}

func (noRecovery) maybeSkipMissingStart(*Partition, partitionLog, *metadata.Partition) error {
	return nil
}

func (noRecovery) recordLoss(*Partition, int64, string) error {
	return errors.New("only a store from NewStore can record a loss")
}

func (noRecovery) noteOrigins(plan, *metadata.Image)                 {}
func (noRecovery) beforeRole(step, partitionLog) bool                { return false }
func (noRecovery) afterRole(step)                                    {}
func (noRecovery) track(*Partition, *metadata.Partition)             {}
func (noRecovery) enterFlushMode(map[*Partition]flushStart)          {}
func (noRecovery) leaveFlushMode([]*Partition)                       {}
func (noRecovery) forget(*Partition)                                 {}
func (noRecovery) keep(*Partition, partitionLog, storage.Loss) error { return nil }
func (noRecovery) beforeStray(protocol.TopicPartition) error         { return nil }
func (noRecovery) readLosses()                                       {}
func (noRecovery) maintain(bool)                                     {}
func (noRecovery) hasLog(*Partition) bool                            { return false }
func (noRecovery) hasUnsavedLoss(*Partition) bool                    { return false }
func (noRecovery) blocked() map[*Partition]error                     { return nil }
func (noRecovery) logReport() logreport.Report                       { return logreport.Report{} }
func (noRecovery) logReportDue() bool                                { return false }
func (noRecovery) logReportAnswered(logreport.Ack, bool)             {}
func (noRecovery) listLosses() []logreport.Loss                      { return nil }
func (noRecovery) releaseLosses([]string) ([]logreport.Loss, error)  { return nil, nil }

func (noRecovery) saveBacklog(*Partition, *storage.Log, storage.Loss) error { return nil }
