package replica

import (
	"errors"
	"fmt"
	"math"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// A replica moves to another log directory of this broker through a copy of its log, the future
// replica (KIP-113). The copy follows the log by leader epochs, as a follower does (KIP-101). When
// it has nearly caught up, the broker reports the new directory to the controller, so that no
// election relies on the old one (KIP-858). After the controller has acknowledged that, the rest is
// copied under Partition.mu and the copy replaces the log. Reads in progress continue in the old
// files.

const (
	// copyBytes is how much one step copies.
	copyBytes = 1 << 20
	// maxFinalCopyBytes limits how much is copied while appends wait.
	maxFinalCopyBytes = copyBytes
)

// move is the state of a replica's move to another directory.
type move struct {
	future *storage.Log
	// reported is set once the destination is queued for the controller, and acknowledged once the
	// controller has accepted it.
	reported, acknowledged bool

	// Only the goroutine that runs a step uses the following fields.

	// failing is set once a step has failed.
	failing bool
	// verifiedTo is the progress of verifyMore, and isVerified is set once that has reached the future replica's end.
	verifiedTo int64
	isVerified bool
}

// copyResult is the result of one step of a move.
type copyResult struct {
	move     *move // nil if the replica is not moving
	bytes    int
	caughtUp bool // the rest can be copied while appends wait
}

// moving returns the state that a step needs. mv is nil if the replica is not moving.
func (p *Partition) moving() (mv *move, log partitionLog, truncations int) {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	if p.move == nil || p.role == roleNone || p.role == roleDeleted {
		return nil, nil, 0
	}
	return p.move, p.log, p.truncations
}

// beginMove starts a move into future, unless that move is in progress. It returns false if the
// replica is offline or deleted. The caller holds mover.ordering.
func (p *Partition) beginMove(future *storage.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleNone || p.role == roleDeleted {
		return false
	}
	if p.move == nil || p.move.future != future {
		p.move = &move{future: future}
	}
	return true
}

// movesInto reports whether the replica is moving into future.
func (p *Partition) movesInto(future *storage.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.move != nil && p.move.future == future
}

// endMove cancels the move, if any. If the destination was reported to the controller, it reports
// the current directory again. It does so under mu, which keeps the reports in order.
func (p *Partition) endMove(reports *assignments) {
	p.mu.Lock()
	defer p.mu.Unlock()
	mv := p.move
	p.move = nil
	if mv != nil && mv.reported && p.log != nil && p.log.Dir() != nil {
		reports.add(map[partitionKey]protocol.UUID{p.key(): p.log.Dir().ID()})
	}
}

// copyMore copies the next batches to the future replica. It returns buf, or a larger buffer.
func (p *Partition) copyMore(buf []byte) (copyResult, []byte, error) {
	mv, log, truncations := p.moving()
	at := copyResult{move: mv}
	if mv == nil {
		return at, buf, nil
	}
	if err := alignFuture(log, mv.future); err != nil {
		return at, buf, err
	}
	// The future replica can keep segments that the log has offloaded.
	mv.verifiedTo = max(mv.verifiedTo, min(localStart(log), mv.future.LocalLogStartOffset()))
	mv.isVerified = mv.isVerified || mv.verifiedTo >= mv.future.LEO()
	if !mv.isVerified {
		var err error
		at.bytes, buf, err = mv.verifyMore(log, buf)
		return at, buf, err
	}
	if err := checkSuspectedGaps(log, mv.future.LEO()); err != nil {
		return at, buf, err
	}
	end := log.LEO()
	records, buf, err := readBatches(log, mv.future.LEO(), buf)
	if err != nil {
		return at, buf, err
	}
	// The batches continue the copy only if the log was not truncated meanwhile. alignFuture
	// detects later truncations.
	if now, _, after := p.moving(); now != mv || after != truncations {
		return at, buf, nil
	}
	if err := appendCopy(log, mv.future, records); err != nil {
		return at, buf, err
	}
	at.bytes, at.caughtUp = len(records), len(records) == 0 || mv.future.LEO() >= end
	return at, buf, nil
}

// checkSuspectedGaps returns an error while a gap above an offset awaits a repair. Readers may skip such a gap, but in
// a copy it would pass for compaction.
func checkSuspectedGaps(log partitionLog, from int64) error {
	disk := log.local()
	if disk == nil {
		return nil
	}
	for _, r := range disk.Damage() {
		if r.Suspected && r.To > from {
			return fmt.Errorf("offsets %d to %d await the answer of another replica: %w", r.From, r.To-1, protocol.ErrKafkaStorageError)
		}
	}
	return nil
}

// alignFuture truncates the future replica where it is damaged or diverges from the log, and advances its log
// start offset to the log's.
func alignFuture(log partitionLog, future *storage.Log) error {
	// A start keeps damage for a repair, but the end of the move would delete the intact copy first.
	if damage := future.Damage(); len(damage) > 0 {
		// Surplus bytes after a segment's last batch are a range without offsets. They go with that batch.
		if err := future.TruncateTo(max(min(damage[0].From, damage[0].To-1), 0)); err != nil {
			return err
		}
	}
	for {
		end := commonEnd(log, future)
		if end >= future.LEO() {
			break
		}
		if err := future.TruncateTo(end); err != nil {
			return err
		}
	}
	local, start := localStart(log), log.LogStartOffset()
	if local > start && (local > future.LEO() || future.LogStartOffset() > start) {
		prefix, err := log.local().RemotePrefix()
		if err != nil {
			return err
		}
		return future.RestartAfter(prefix)
	}
	if start > future.LEO() {
		return future.TruncateFullyAndStartAt(start)
	}
	if start <= future.LogStartOffset() {
		return nil
	}
	if err := future.AdvanceLogStart(start); err != nil {
		return err
	}
	_, err := future.DeleteSegmentsBelowStart()
	return err
}

// commonEnd returns the offset up to which the future replica certainly matches the log.
func commonEnd(log Log, future *storage.Log) int64 {
	mine, ok := future.LatestEpoch()
	if !ok {
		return min(future.LEO(), log.LEO()) // the future replica has no records
	}
	theirs, ok := log.LatestEpoch()
	if !ok {
		return log.LogStartOffset() // the log has no records
	}
	epoch, end := log.EndOffsetFor(min(mine, theirs))
	return min(divergence(epoch, end, future.EndOffsetFor), log.LEO())
}

// readBatches reads and verifies the batches for one step, if there are any from that offset on. It returns buf, or a
// larger buffer.
func readBatches(log Log, from int64, buf []byte) (records, grown []byte, err error) {
	if from >= log.LEO() {
		return nil, buf, nil
	}
	slice, err := log.Read(from, copyBytes, math.MaxInt64, true)
	if err != nil {
		return nil, buf, err
	}
	defer slice.Release()
	if err := slice.Verify(); err != nil {
		return nil, buf, err
	}
	if slice.Size() > len(buf) {
		buf = make([]byte, slice.Size())
	}
	n, err := slice.ReadAt(buf[:slice.Size()], 0)
	if n < slice.Size() {
		return nil, buf, fmt.Errorf("read %d of %d bytes: %w", n, slice.Size(), err)
	}
	records, err = batch.WholeStored(buf[:n])
	if err == nil && len(records) < n {
		err = fmt.Errorf("%d of %d bytes at offset %d are whole batches: %w", len(records), n, from, protocol.ErrCorruptMessage)
	}
	return records, buf, err
}

// appendCopy appends batches to the future replica. That can end inside the first batch, after a
// truncation or if the log starts there. It then gets the whole batch.
func appendCopy(log Log, future *storage.Log, records []byte) error {
	if len(records) == 0 {
		return nil
	}
	cut := future.TruncateTo
	first := batch.Batch(records).BaseOffset()
	if first < future.LogStartOffset() {
		cut = future.TruncateFullyAndStartAt
	}
	if first < future.LEO() {
		if err := cut(first); err != nil {
			return err
		}
	}
	if _, err := future.AppendAsFollower(records); err != nil {
		return err
	}
	if start := min(log.LogStartOffset(), future.LEO()); start > future.LogStartOffset() {
		return future.AdvanceLogStart(start)
	}
	return nil
}

// errNotCaughtUp means that too much remains to be copied while appends wait.
var errNotCaughtUp = errors.New("the future replica has not caught up")

// finishMove copies the remaining batches and makes the future replica the partition's log. replace
// swaps them on disk. Appends wait meanwhile, but fetches do not.
func (p *Partition) finishMove(mv *move, buf []byte, replace func() error) (copied int, err error) {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	if p.move != mv || p.role == roleNone || p.role == roleDeleted {
		return 0, nil // the move was cancelled, or the replica is offline or deleted
	}
	if err := alignFuture(p.log, mv.future); err != nil {
		return 0, err
	}
	for mv.future.LEO() < p.log.LEO() {
		if copied >= maxFinalCopyBytes {
			return copied, errNotCaughtUp
		}
		var records []byte
		if records, buf, err = readBatches(p.log, mv.future.LEO(), buf); err != nil {
			return copied, err
		}
		if len(records) == 0 {
			break
		}
		if err := appendCopy(p.log, mv.future, records); err != nil {
			return copied, err
		}
		copied += len(records)
	}
	end := mv.future.LEO()
	if err := alignFuture(p.log, mv.future); err != nil {
		return copied, err
	}
	if mv.future.LEO() < min(end, p.log.LEO()) {
		return copied, errNotCaughtUp // SkipTo would hide the truncated records.
	}
	mv.future.SkipTo(p.log.LEO())
	if epoch, ok := p.log.LatestEpoch(); ok {
		mv.future.AssignEpoch(epoch, mv.future.LEO()) // the latest epoch may have no records
	}
	if err := p.rewriteLocked(replace); err != nil {
		return copied, err
	}
	p.log, p.move = resolveLog(mv.future), nil
	p.leading.unflushedFrom, p.leading.unflushedTo = Never, 0 // replace has flushed everything
	if p.role == roleLeader {
		p.advanceLocked()
	}
	return copied, nil
}
