package replica

import (
	"errors"
	"fmt"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Log is a partition's log on disk. *storage.Log implements it.
type Log interface {
	AppendAsLeader(batches []byte, epoch protocol.LeaderEpoch, opts storage.AppendOptions) (storage.AppendResult, error)
	AppendAsFollower(batches []byte) (storage.AppendResult, error)
	TruncateTo(offset int64) error
	TruncateFullyAndStartAt(offset int64) error
	LatestEpoch() (protocol.LeaderEpoch, bool)
	Read(offset int64, maxBytes int, limit int64, minOneBatch bool) (*storage.Slice, error)
	LEO() int64
	LogStartOffset() int64
	LastStableOffset(highWatermark int64) int64
	EndOffsetFor(epoch protocol.LeaderEpoch) (protocol.LeaderEpoch, int64)
	EpochFor(offset int64) protocol.LeaderEpoch
	AssignEpoch(epoch protocol.LeaderEpoch, start int64)
	OffsetForTimestamp(timestampMs int64) (storage.TimestampOffset, bool, error)
	OffsetOfMaxTimestamp() (storage.TimestampOffset, bool, error)
	Flush(upTo int64) error
	FlushedTo() int64
	AdvanceLogStart(offset int64) error
	SaveLogStart() error
	ActiveProducers() []storage.ActiveProducer
	// Dir returns the log directory that holds the log. It is nil in tests.
	Dir() *storage.Dir
}

// partitionLog is everything that a partition calls on its log. Log cannot grow, because programs
// implement it. So a partition uses only this interface, and resolveLog alone inspects a log's type.
type partitionLog interface {
	Log
	AbortedIndex
	TransactionLog
	ReadRecords(offset int64, maxBytes int, limit int64, minOneBatch bool) (*storage.Slice, error)
	ReadOutline(req storage.OutlineRequest, limit int64) (*storage.Slice, []storage.BatchOutline, error)
	// local returns the files on this broker, for compaction, repairs, log reports and copies of
	// truncated records. If it returns nil, the replica has none of those features.
	local() *storage.Log
}

// AbortedIndex is a Log that lists its aborted transactions. A wrapper of a Log must implement it
// too, or read_committed consumers see aborted records.
type AbortedIndex interface {
	AbortedTransactions(from, to int64) ([]storage.AbortedTransaction, error)
	CheckTransactions() error
}

// TransactionLog is a Log that accepts transactional batches.
type TransactionLog interface {
	GuardTransaction(p batch.Producer, epochBump bool) (storage.TxnGuard, error)
	ReleaseGuard(g storage.TxnGuard)
	OpenTransactions() []storage.OpenTransaction
}

var (
	_ AbortedIndex   = (*storage.Log)(nil)
	_ TransactionLog = (*storage.Log)(nil)
)

// resolveLog adapts a log that a Store has opened.
func resolveLog(log Log) partitionLog {
	if stored, ok := log.(*storage.Log); ok {
		return storedLog{stored}
	}
	adapted := foreignLog{log, noTransactions{}, noTransactions{}}
	if index, ok := log.(AbortedIndex); ok {
		adapted.AbortedIndex = index
	}
	if transactions, ok := log.(TransactionLog); ok {
		adapted.TransactionLog = transactions
	}
	return adapted
}

// storedLog is a log of package storage.
type storedLog struct{ *storage.Log }

func (l storedLog) local() *storage.Log { return l.Log }

// foreignLog is any other Log. It supports transactions only if it has their methods.
type foreignLog struct {
	Log
	AbortedIndex
	TransactionLog
}

func (l foreignLog) ReadRecords(offset int64, maxBytes int, limit int64, minOneBatch bool) (*storage.Slice, error) {
	return l.Read(offset, maxBytes, limit, minOneBatch)
}

func (foreignLog) ReadOutline(storage.OutlineRequest, int64) (*storage.Slice, []storage.BatchOutline, error) {
	return nil, nil, errors.New("the log cannot be read by share groups")
}

func (foreignLog) local() *storage.Log { return nil }

type noTransactions struct{}

func (noTransactions) AbortedTransactions(_, _ int64) ([]storage.AbortedTransaction, error) {
	return nil, nil
}

func (noTransactions) GuardTransaction(batch.Producer, bool) (storage.TxnGuard, error) {
	return storage.TxnGuard{}, fmt.Errorf("the log accepts no transactions: %w", protocol.ErrInvalidTxnState)
}

func (noTransactions) CheckTransactions() error                    { return nil }
func (noTransactions) ReleaseGuard(storage.TxnGuard)               {}
func (noTransactions) OpenTransactions() []storage.OpenTransaction { return nil }

// onlineLogLocked returns the local files of a replica that is online, or nil.
func (p *Partition) onlineLogLocked() *storage.Log {
	if p.role != roleLeader && p.role != roleFollower {
		return nil
	}
	return p.log.local()
}

// leaderLog returns the log if this replica is the leader. currentEpoch is as for checkRoleLocked.
func (p *Partition) leaderLog(currentEpoch protocol.LeaderEpoch) (partitionLog, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log, p.checkRoleLocked(currentEpoch)
}
