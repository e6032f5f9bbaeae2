package replica

import (
	"errors"
	"fmt"
	"math"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// A replica moves to another log directory of this broker as a copy of its log (KIP-113).
// The copy follows the log as a replica follows its leader, by epochs (KIP-101), except that both
// are here. Once it is close behind the controller is told of the new directory, so
// that nobody is elected by an old one (KIP-858); when it has taken note, the rest
// is copied under Partition.mu, and the copy is the log from then on. Who reads the log meanwhile
// reads on in its files.

const (
	// copyBytes is what one step copies.
	copyBytes = 1 << 20
	// closeBehind is how much may be left to be copied while appends wait.
	closeBehind = copyBytes
)

// move is a replica's way to another directory.
type move struct {
	future *storage.Log
	// told: the controller was asked to take note of the directory; taken: it has.
	told, taken bool
	// failing: a step has failed. Of whoever makes its steps.
	failing bool
}

// copied is what a step of a move has brought.
type copied struct {
	move  *move // nil: there is none
	bytes int
	close bool // what is left can be copied while appends wait
}

// moving returns what a step works on, nil where the replica does not move.
func (p *Partition) moving() (mv *move, log Log, cuts int) {
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move == nil || p.role == roleNone || p.role == roleGone {
		return nil, nil, 0
	}
	return p.move, p.log, p.cuts
}

// beginMove has the replica move into a copy, in which it may do so already; it tells whether
// it does. Under mover.ordering.
func (p *Partition) beginMove(future *storage.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleNone || p.role == roleGone {
		return false
	}
	if p.move == nil || p.move.future != future {
		p.move = &move{future: future}
	}
	return true
}

// movesInto tells whether the replica moves into a copy.
func (p *Partition) movesInto(future *storage.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.move != nil && p.move.future == future
}

// endMove ends a move before its end, if there is one, and has the controller told that the
// log stays, if it was told otherwise. It does so under mu: what is said next is newer.
func (p *Partition) endMove(tell *assignments) {
	p.mu.Lock()
	defer p.mu.Unlock()
	mv := p.move
	p.move = nil
	if mv != nil && mv.told && p.log != nil && p.log.Dir() != nil {
		tell.add(map[partitionKey]protocol.UUID{{p.topicID, p.tp.Partition}: p.log.Dir().ID()})
	}
}

// copyMore copies what comes next from the log to its copy, by way of buf, which it
// returns, or a larger one.
func (p *Partition) copyMore(buf []byte) (copied, []byte, error) {
	mv, log, cuts := p.moving()
	at := copied{move: mv}
	if mv == nil {
		return at, buf, nil
	}
	if err := follow(log, mv.future); err != nil {
		return at, buf, err
	}
	end := log.LEO()
	records, buf, err := readOn(log, mv.future, buf)
	if err != nil {
		return at, buf, err
	}
	// What was read goes on where the copy ends only if the log was not cut meanwhile. If it
	// is from now on, the copy parts from it, which follow sees.
	if now, _, after := p.moving(); now != mv || after != cuts {
		return at, buf, nil
	}
	if err := appendCopy(log, mv.future, records); err != nil {
		return at, buf, err
	}
	at.bytes, at.close = len(records), len(records) == 0 || mv.future.LEO() >= end
	return at, buf, nil
}

// follow cuts off what the copy has and the log has not, and lets go of what the log has let go.
func follow(log Log, future *storage.Log) error {
	for {
		end := agreed(log, future)
		if end >= future.LEO() {
			break
		}
		if err := future.TruncateTo(end); err != nil {
			return err
		}
	}
	start := log.LogStartOffset()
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

// agreed is the offset up to which the copy is the same as the log for certain.
func agreed(log Log, future *storage.Log) int64 {
	mine, ok := future.LatestEpoch()
	if !ok {
		return min(future.LEO(), log.LEO()) // it has no records
	}
	theirs, ok := log.LatestEpoch()
	if !ok {
		return log.LogStartOffset() // the log has none
	}
	epoch, end := log.EndOffsetFor(min(mine, theirs))
	return min(divergence(epoch, end, future.EndOffsetFor), log.LEO())
}

// readOn reads what follows the copy in the log, none at its end. It returns buf, or a
// larger one.
func readOn(log Log, future *storage.Log, buf []byte) (records, grown []byte, err error) {
	from := future.LEO()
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

// appendCopy appends what was read. Where the copy ends within a batch, since it was cut there or
// the log starts there, it gets all of that batch.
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

// errNotYet says that too much is left for appends to wait for it.
var errNotYet = errors.New("the future replica has not caught up")

// finishMove copies the rest and puts the copy in the log's place, which replace does on
// disk. Nobody appends to the log meanwhile.
func (p *Partition) finishMove(mv *move, buf []byte, replace func() error) (copied int, err error) {
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move != mv || p.role == roleNone || p.role == roleGone {
		return 0, nil // it is dropped, or its log is
	}
	if err := follow(p.log, mv.future); err != nil {
		return 0, err
	}
	for mv.future.LEO() < p.log.LEO() {
		if copied >= closeBehind {
			return copied, errNotYet
		}
		var records []byte
		if records, buf, err = readOn(p.log, mv.future, buf); err != nil {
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
	if err := follow(p.log, mv.future); err != nil {
		return copied, err
	}
	mv.future.SkipTo(p.log.LEO())
	if epoch, ok := p.log.LatestEpoch(); ok {
		mv.future.AssignEpoch(epoch, mv.future.LEO()) // one without records
	}
	if err := replace(); err != nil {
		return copied, err
	}
	p.log, p.move = mv.future, nil
	p.unflushedFrom, p.unflushedTo = Never, 0 // all of it was flushed
	if p.role == roleLeader {
		p.advanceLocked()
	}
	return copied, nil
}
