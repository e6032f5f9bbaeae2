package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// The metadata has the losses of unclean elections (unclean_elections.go). A broker that detects
// another loss records it on its disk, and lists it until an operator releases it. A replica that must
// truncate records which may have been acknowledged keeps a copy of them with the loss.

// Losses returns the losses on this broker's disks, oldest first. It reads no disk.
func (m *Manager) Losses() []logreport.Loss { return m.recovery.listLosses() }

// ReleaseLosses permanently removes the losses at the given paths. It returns those that it has
// removed, also with an error.
func (m *Manager) ReleaseLosses(paths []string) (released []logreport.Loss, err error) {
	return m.recovery.releaseLosses(paths)
}

// RecordLoss durably lists a loss from an offset on, of which this broker has no copy. It does
// nothing if the loss is listed already.
func (m *Manager) RecordLoss(p *Partition, from int64, reason string) error {
	return m.recovery.recordLoss(p, from, reason)
}

// lossList holds the broker's losses.
type lossList struct {
	// listed is the result of the last scan of the disks, oldest first.
	listed atomic.Pointer[[]storage.Stray]
	// outdated asks the maintenance goroutine for a scan, so that many new losses share one.
	outdated atomic.Bool
	// reading serializes the scans, so that an older result never replaces a newer one.
	reading sync.Mutex
	// unsaved are the losses without records that the maintenance goroutine has yet to write.
	unsaved partitionSet[storage.Loss]
}

func (l *lossList) saved() []storage.Stray {
	if listed := l.listed.Load(); listed != nil {
		return *listed
	}
	return nil
}

func (r *storeRecovery) listLosses() []logreport.Loss {
	var out []logreport.Loss
	for _, s := range r.losses.saved() {
		out = append(out, describeLoss(s))
	}
	for p, loss := range r.losses.unsaved.all() {
		out = append(out, describeLoss(storage.Stray{TopicPartition: p.tp, Loss: &loss}))
	}
	return out
}

func describeLoss(s storage.Stray) logreport.Loss {
	return logreport.Loss{
		Topic: s.Topic, Partition: s.Partition, Reason: s.Loss.Reason, Time: s.Loss.Time,
		From: s.Loss.From, To: s.Loss.To, Bytes: s.RecordBytes, Path: s.Path,
	}
}

func (r *storeRecovery) releaseLosses(paths []string) (released []logreport.Loss, err error) {
	defer r.readLosses()
	wanted := make(map[string]bool, len(paths))
	for _, path := range paths {
		wanted[path] = true
	}
	for _, s := range r.losses.saved() {
		if !wanted[s.Path] {
			continue
		}
		if refusal := checkUnaskedBroker(r.image(), s); refusal != nil {
			err = refusal
			continue
		}
		if err := r.logs.ReleaseLoss(s); err != nil {
			return released, err
		}
		r.log.Info().Str("topic", s.Topic).Int32("partition", s.Partition).Str("path", s.Path).
			Msg("an operator has acknowledged lost records")
		released = append(released, describeLoss(s))
	}
	return released, err
}

// checkUnaskedBroker refuses to release the loss of a discard while the broker that was not asked can
// still return with the records. Only this loss would report that the replicas differ then.
func checkUnaskedBroker(img *metadata.Image, s storage.Stray) error {
	t, exists := img.TopicByID(s.TopicID)
	if !exists || s.Loss.WithoutBroker == nil {
		return nil
	}
	id := *s.Loss.WithoutBroker
	p, exists := t.Partition(s.Partition)
	if !exists || !slices.Contains(p.Replicas, id) {
		return nil
	}
	if slices.Contains(p.ISR, id) && !slices.Contains(unavailableReplicas(img, p), id) {
		return nil
	}
	return fmt.Errorf("the loss of %s-%d stays, because broker %d can still return with the discarded records; "+
		"reassign the partition without that broker, or wait until it is in the ISR", t.Name, s.Partition, id)
}

// readLosses lists the losses on the disks, and removes the copies that have expired.
func (r *storeRecovery) readLosses() {
	r.losses.reading.Lock()
	defer r.losses.reading.Unlock()
	losses, err := r.logs.ExpireLosses()
	if err != nil {
		r.log.Warn().Err(err).Msg("cannot list the lost records")
	}
	if err == nil || len(losses) >= len(r.losses.saved()) {
		r.losses.listed.Store(&losses)
	}
}

// saveLosses writes the unsaved losses. Those that fail, as on a full disk, stay listed.
func (r *storeRecovery) saveLosses() {
	unsaved := r.losses.unsaved.all()
	var done []*Partition
	for _, p := range sortedPartitions(unsaved) {
		p.mu.Lock()
		log, gone, undecided := p.log, p.role == roleDeleted, p.logMayChangeLocked() && p.role == roleLeader
		p.mu.Unlock()
		if gone {
			done = append(done, p)
			continue
		}
		// A replica that opens in the delta which elects it queues its loss before it has a log.
		if log == nil || undecided {
			continue
		}
		disk, loss := log.local(), unsaved[p]
		if disk.HasOffloaded() { // remote storage has supplied the earlier records
			loss.From = max(loss.From, disk.LocalLogStartOffset())
			loss.To = loss.From
		}
		if r.logs.NoteLoss(p.tp, disk, loss) == nil {
			done = append(done, p)
		}
	}
	if len(done) == 0 {
		return
	}
	r.readLosses()
	for _, p := range done {
		r.losses.unsaved.remove(p)
	}
}

// noteElection records a loss if an election may have lost records, and the controller has not
// described that, as those of Kafka and earlier releases do not. It is called before the replica takes
// its new role.
func (r *storeRecovery) noteElection(p *Partition, disk *storage.Log, after *metadata.Partition, oldCopy bool) {
	if after.Leader == protocol.NoNode {
		return
	}
	p.mu.Lock()
	known, expires := p.state.LeaderEpoch, p.config.UncleanElections
	p.mu.Unlock()
	leads, unclean := after.Leader == p.local, known >= 0 && after.UncleanEpoch > known
	if e := after.UncleanElections.Last(); known >= 0 && e.LeaderEpoch > known && e.LeaderEpoch >= after.UncleanEpoch {
		if leads {
			r.logLoss(p, disk.LEO(), e.Reason)
		}
		return
	}
	o, unconfirmed := r.startup.unconfirmed.get(p)
	lostOwn := unconfirmed && disk.Incomplete() && !o.neverWritten
	controllerCompares := r.startup.compares.Load() // It compares the replicas' logs before an election.
	leadsUnchecked := leads && !controllerCompares
	isOnlyReplica := len(after.Replicas)-len(after.AddingReplicas) == 1
	var reason string
	switch {
	case lostOwn && (unclean || leadsUnchecked):
		reason = fmt.Sprintf("the log of broker %d was missing or cut short", p.local)
		if o.newDirectory {
			reason = fmt.Sprintf("broker %d has the new log directory %s", p.local, disk.Dir().ID())
		}
		reason += ", and no replica is known to have had all records"
	case oldCopy && (unclean || isOnlyReplica):
		reason = fmt.Sprintf("broker %d has started from an old copy of its log directories, and no replica is known to have had all records", p.local)
	case unclean && leads && len(after.RemovingReplicas) > 0 && slices.Contains(after.AddingReplicas, p.local):
		// A loss that a departing replica records would leave with it.
		reason = fmt.Sprintf("broker %d was elected before a reassignment had brought it in sync", p.local)
	case unclean && leads && (!r.lastLeaders.has(p) || controllerCompares):
		if away := unavailableReplicas(r.image(), after); len(away) > 0 {
			reason = fmt.Sprintf("broker %d was elected while the replicas on brokers %v, which may have more, were unavailable", p.local, away)
		}
	}
	if reason == "" {
		return
	}
	from := disk.LEO()
	r.logLoss(p, from, reason)
	r.losses.unsaved.add(p, storage.Loss{Reason: reason, Time: time.Now().UTC(), From: from, To: from, Expires: expires})
	r.notify()
}

func (r *storeRecovery) logLoss(p *Partition, from int64, reason string) {
	r.log.Error().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Int64("offset", from).Str("reason", reason).
		Msg("records may be lost; see klamm partition losses")
}

func unavailableReplicas(img *metadata.Image, p *metadata.Partition) []protocol.NodeID {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id protocol.NodeID) bool {
		b, ok := img.Broker(id)
		return ok && !b.Fenced && directoryOnline(img, p, id)
	})
}

// lossByTruncationLocked returns the loss that a truncation to offset would cause. Uncommitted
// records that a clean election has discarded count as a loss only if they are a backlog (backlog.go).
func (p *Partition) lossByTruncationLocked(offset int64) (loss storage.Loss, ok bool) {
	loss = storage.Loss{From: max(offset, localStart(p.log)), To: p.log.LEO(), Expires: p.config.UncleanElections}
	switch {
	case loss.From >= loss.To:
		return loss, false
	case loss.From < p.highWatermark:
		loss.Reason = fmt.Sprintf("leader %d lacks them, although those below offset %d were committed", p.state.Leader, p.highWatermark)
	case p.state.UncleanEpoch > max(p.log.EpochFor(loss.From), 0):
		// A follower's high watermark lags behind the acknowledgements, most of all after a crash.
		loss.Reason = fmt.Sprintf("leader %d lacks them after the unclean election of leader epoch %d",
			p.state.Leader, p.state.UncleanEpoch)
	case loss.From < p.leading.acknowledgedTo:
		loss.Reason = fmt.Sprintf("leader %d lacks them; broker %d acknowledged them with acks=1 while it was the only in-sync replica",
			p.state.Leader, p.local)
	default:
		return loss, false
	}
	return loss, true
}

// keepBeforeTruncation copies what a truncation would lose. It holds no lock while it copies,
// so the caller must check its position again. cut returns the offset, under mu.
func (p *Partition) keepBeforeTruncation(at Position, cut func() int64) error {
	p.mu.Lock()
	err := p.checkPositionLocked(at)
	var loss storage.Loss
	var lossy bool
	if err == nil {
		loss, lossy = p.lossByTruncationLocked(cut())
	}
	log, kept := p.log, p.following.kept
	p.mu.Unlock()
	copied := keptRange{at.LeaderEpoch, loss.From, loss.To}
	if !lossy || kept == copied { // only the truncation failed last time
		return err
	}
	if err := p.events.keep(p, log, loss); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.following.kept = copied
	return nil
}

// keptRange names the records of the last copy.
type keptRange struct {
	leaderEpoch protocol.LeaderEpoch
	from, to    int64
}

func (r *storeRecovery) keep(p *Partition, log partitionLog, loss storage.Loss) error {
	disk := log.local()
	err := r.logs.KeepRecords(p.tp, disk, loss)
	if loss.Expires && errors.Is(err, storage.ErrCopyDoesNotFit) {
		err = r.logs.NoteLoss(p.tp, disk, loss) // the topic prefers availability
	}
	if err != nil {
		err = fmt.Errorf("the replica must give up offsets %d to %d and cannot keep a copy; free space in its log directory: %w", loss.From, loss.To-1, err)
		if r.untruncated.add(p, err) {
			r.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("partition is offline")
		}
		return err
	}
	r.untruncated.remove(p)
	r.readLosses()
	r.log.Warn().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Int64("from", loss.From).Int64("to", loss.To).
		Str("reason", loss.Reason).Msg("giving up records that may have been acknowledged; see klamm partition losses")
	return nil
}

func (r *storeRecovery) recordLoss(p *Partition, from int64, reason string) error {
	state := p.TierState()
	if state.Log == nil {
		return protocol.ErrNotLeaderForPartition
	}
	if slices.ContainsFunc(r.losses.saved(), func(s storage.Stray) bool { return s.TopicPartition == p.tp && s.Loss.Reason == reason }) {
		return nil
	}
	defer r.readLosses()
	r.log.Error().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Int64("offset", from).Str("reason", reason).
		Msg("records are lost; see klamm partition losses")
	return r.logs.NoteLoss(p.tp, state.Log, storage.Loss{Reason: reason, From: from, To: from, Expires: state.Config.UncleanElections})
}

// beforeStray records a loss if a log has no record from after its partition's last unclean election. No
// leader will compare the log, so nothing else would say that it may have the last copy of some records.
func (r *storeRecovery) beforeStray(tp protocol.TopicPartition) error {
	log, isOpen := r.logs.Get(tp)
	if !isOpen || log.Err() != nil || log.LEO() == log.LogStartOffset() {
		return nil
	}
	img := r.image()
	t, exists := img.TopicByID(log.TopicID())
	if !exists {
		return nil
	}
	state, exists := t.Partition(tp.Partition)
	if last, _ := log.LatestEpoch(); !exists || state.UncleanEpoch <= max(last, 0) {
		return nil
	}
	from := log.LogStartOffset()
	return r.logs.NoteLoss(tp, log, storage.Loss{
		From: from, To: from, Expires: r.cfg.TopicConfig(img, t.Name).UncleanElections,
		Reason: fmt.Sprintf("broker %d was removed after an unclean election, and may have them in a stray log that ends at offset %d; see klamm storage log strays", r.cfg.Node, log.LEO()),
	})
}
