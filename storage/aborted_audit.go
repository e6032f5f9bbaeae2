package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// A transaction index has no checksum, and a missing one looks like a segment without aborts.
// So the first query for offsets from before the start reads their batch headers, up to the
// markers of their transactions. The reader that asks is about to read the same pages.

// maxAudits is how many ranges a log remembers: one for each reader of old records.
const maxAudits = 8

// audit is a range of offsets whose batches agree with the transaction indexes.
type audit struct {
	producer.Audit
	from, next int64
	version    logVersion // when it began
}

// logVersion changes whenever batches are replaced.
type logVersion struct{ swaps, replays int64 }

// auditState returns the log's version, and the offset from which this process has indexed
// the transactions itself.
func (l *Log) auditState() (_ logVersion, limit int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return logVersion{l.swaps.Load(), l.replays}, l.auditBelow
}

// abortedBetween returns the aborted transactions that overlap a range. It rebuilds the
// indexes that turn out to be wrong, so the caller holds neither syncing nor mu.
func (l *Log) abortedBetween(from, to int64) ([]producer.AbortedTxn, error) {
	if _, limit := l.auditState(); from >= limit {
		txns, err := l.searchAborted(from, to)
		if _, wrong := errors.AsType[*producer.Mismatch](err); !wrong {
			return txns, err
		}
	}
	l.auditing.Lock()
	defer l.auditing.Unlock()
	rebuilt := map[producer.Mismatch]logVersion{}
	for {
		version, limit := l.auditState()
		a := l.takeAudit(from, version)
		var txns []producer.AbortedTxn
		err := l.extendAudit(a, to, limit)
		if err == nil {
			txns, err = l.searchAborted(from, to)
		}
		if err == nil {
			l.audits = append(l.audits[max(len(l.audits)+1-maxAudits, 0):], a)
			return txns, nil
		}
		wrong, ok := errors.AsType[*producer.Mismatch](err)
		if !ok {
			return nil, err
		}
		if version, _ = l.auditState(); version != a.version {
			continue // the batches have changed since they were read
		}
		if at, again := rebuilt[*wrong]; again && at == version {
			return nil, fmt.Errorf("%w: transaction index of %s after a rebuild: %w", protocol.ErrCorruptMessage, l.Path(), wrong)
		}
		rebuilt[*wrong] = version
		if err := l.rebuildIndexes(wrong.Marker, fmt.Errorf("transaction index: %w", wrong)); err != nil {
			return nil, err
		}
	}
}

// takeAudit removes from the list the longest audit that reaches an offset, or begins one.
// An audit outlives a cleaning, which keeps the indexes correct. The caller holds auditing.
func (l *Log) takeAudit(from int64, version logVersion) *audit {
	var best *audit
	for _, a := range l.audits {
		reachesOffset := a.version.replays == version.replays && a.from <= from && from <= a.next
		if reachesOffset && (best == nil || a.next > best.next) {
			best = a
		}
	}
	l.audits = slices.DeleteFunc(l.audits, func(a *audit) bool { return a == best })
	return cmp.Or(best, &audit{from: from, next: from, version: version})
}

// extendAudit continues until the transactions below offset to have ended, or up to limit.
func (l *Log) extendAudit(a *audit, to, limit int64) error {
	if a.next >= limit || (a.next >= to && a.Decided(to)) {
		return nil
	}
	start, end := a.next, limit
	err := segment.Source(l.openSegment).WalkIntact(start, limit, func(b batch.Batch) error {
		a.Add(b)
		if b.NextOffset() < to || !a.Decided(to) {
			return nil
		}
		end = b.NextOffset()
		return io.EOF
	})
	if err != nil {
		return l.walkFailed(err)
	}
	a.next = end
	entries, err := l.searchAborted(start, end)
	if err != nil {
		return err
	}
	l.mu.Lock()
	deleted := l.segmentIndexLocked(start) < 0
	l.mu.Unlock()
	if deleted { // with its index, so continue with what is left
		*a = audit{from: a.from, next: l.LocalLogStartOffset(), version: a.version}
		return l.extendAudit(a, to, limit)
	}
	if wrong := a.Compare(entries, end); wrong != nil {
		return wrong
	}
	return nil
}
