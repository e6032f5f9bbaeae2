package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Tier is the remote storage of tiered partitions (KIP-405). The partition holds no lock during a
// call. Only the methods with a context wait for the bucket.
type Tier interface {
	// Read returns the batches from an offset on. If they are not in memory, it starts a download,
	// returns nil, and calls WakeRemoteReaders later.
	Read(p *Partition, offset int64, maxBytes int) (*storage.Blocks, error)
	// FindTimestamp searches the records below an offset for a time, or for MaxTimestamp.
	FindTimestamp(ctx context.Context, p *Partition, timestampMs, below int64) (storage.TimestampOffset, bool, error)
	// UploadedEnd returns the offset after the last uploaded record, or −1 if there is none.
	UploadedEnd(ctx context.Context, p *Partition) (int64, error)
	// RoleChanged reports a new leader epoch.
	RoleChanged(p *Partition)
	// Redirected reports that the leader has referred a follower to remote storage.
	Redirected(p *Partition)
	// SkipRemote asks to continue a follower after the records that its leader does not hold.
	SkipRemote(p *Partition, at Position, leaderLogStart, leaderLocalStart int64)
}

// ProducerGuard is a Tier that can stop the producers of tiered topics. A wrapper of a Tier must
// implement it too, or the broker accepts records that it cannot keep.
type ProducerGuard interface {
	// RefusesProducers returns the error for producers, or nil. It is called with the partition's lock.
	RefusesProducers() error
}

var errNoTier = fmt.Errorf("the records are in remote storage, which this broker is not configured for: %w", protocol.ErrKafkaStorageError)

// TierState is a snapshot of a replica for code outside this package. Despite its name, it serves far more
// than tiered storage: backups, restores, mirrors, share groups and the fetch path read it too, whether
// or not the topic is tiered.
type TierState struct {
	Log           *storage.Log // nil while the replica is offline
	Config        *TopicConfig
	Leads         bool
	LeaderEpoch   protocol.LeaderEpoch
	HighWatermark int64
	// Truncations changes whenever records may have been replaced.
	Truncations int
	// AwaitsManifest is set while a leader serves nothing, because remote storage may have more.
	AwaitsManifest bool
}

// HasRemoteRecords reports whether the replica relies on remote storage for its oldest records.
// That can outlast the topic's remote.storage.enable, if the metadata has lost it.
func (s TierState) HasRemoteRecords() bool {
	return s.Log != nil && s.Log.HasOffloaded() && s.Log.LocalLogStartOffset() > s.Log.LogStartOffset()
}

// TierState returns a snapshot of the replica. It works for every topic, with or without remote storage.
func (p *Partition) TierState() TierState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return TierState{
		Log: p.onlineLogLocked(), Config: p.config, Leads: p.role == roleLeader, LeaderEpoch: p.state.LeaderEpoch,
		HighWatermark: p.highWatermark, Truncations: p.truncations, AwaitsManifest: p.logMayChangeLocked() && p.role == roleLeader,
	}
}

// logMayChangeLocked reports whether remote storage or a backup may yet replace the log. A leader
// serves nothing meanwhile.
func (p *Partition) logMayChangeLocked() bool {
	return p.leading.awaitsManifest || p.leading.replacingLog
}

func localStart(log partitionLog) int64 {
	if disk := log.local(); disk != nil {
		return disk.LocalLogStartOffset()
	}
	return log.LogStartOffset()
}

// isRemote reports whether a local read has failed because the offset is only in remote storage.
func isRemote(log partitionLog, offset int64, err error) bool {
	return errors.Is(err, protocol.ErrOffsetOutOfRange) && offset < localStart(log) && offset >= log.LogStartOffset()
}

// Download identifies what a read waits for. Its zero value means nothing.
type Download struct{ wakeups int64 }

// readRemote returns either blocks, or the download to wait for.
func (p *Partition) readRemote(offset int64, maxBytes int) (*storage.Blocks, Download, error) {
	if p.tier == nil {
		return nil, Download{}, errNoTier
	}
	next := Download{p.remoteWakeups.Load() + 1}
	blocks, err := p.tier.Read(p, offset, maxBytes)
	if blocks != nil || err != nil {
		return blocks, Download{}, err
	}
	return nil, next, nil
}

// fetchRemote serves a fetch below the local log start offset. Replicas and debugging tools read
// only what a broker holds.
func (p *Partition) fetchRemote(out *Fetched, log partitionLog, req FetchRequest, limit int64) (err error) {
	if req.Replica != protocol.NoNode {
		if req.Replica >= 0 && p.tier != nil {
			p.tier.Redirected(p)
		}
		return protocol.ErrOffsetMovedToTieredStorage
	}
	if req.SkipRemote || (req.MaxBytes == 0 && !req.MinOneBatch) {
		return nil
	}
	err = p.readBlocks(out, req, limit)
	// As in Log.ReadRecords, a consumer gets an empty batch only if no record follows.
	for i := 0; i < maxEmptiedReads && out.Records != nil && out.Records.Emptied() && out.Records.NextOffset() < limit; i++ {
		empty := out.Records
		req.Offset, out.Records, out.aborted = empty.NextOffset(), nil, nil
		if err = out.read(log, req, limit); isRemote(log, req.Offset, err) {
			err = p.readBlocks(out, req, limit)
		}
		if err == nil && out.Records == nil && out.download == (Download{}) && req.MinOneBatch {
			out.Records = empty
			break
		}
		empty.Release()
	}
	return err
}

// maxEmptiedReads limits the downloads without records that a fetch skips. All must be in memory at once.
const maxEmptiedReads = 8

func (p *Partition) readBlocks(out *Fetched, req FetchRequest, limit int64) (err error) {
	var blocks *storage.Blocks
	if blocks, out.download, err = p.readRemote(req.Offset, req.MaxBytes); blocks == nil {
		return err
	}
	records, aborted, err := blocks.Read(req.Offset, req.MaxBytes, limit, req.MinOneBatch)
	if records.Size() > 0 {
		out.Records = records
		if req.ReadCommitted {
			out.aborted = &aborted
		}
	}
	return err
}

// WakeRemoteReaders ends the wait of the requests that have found no remote records in memory.
func (p *Partition) WakeRemoteReaders() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remoteWakeups.Add(1)
	p.waiters.wakeIf(func(at *waitEntry) bool { return at.cond.Download != Download{} })
}

// SkipRemote handles OFFSET_MOVED_TO_TIERED_STORAGE in the background. The position changes once
// that has succeeded.
func (p *Partition) SkipRemote(at Position, leaderLogStart, leaderLocalStart int64) {
	if p.tier != nil {
		p.tier.SkipRemote(p, at, leaderLogStart, leaderLocalStart)
	}
}

// FollowAfter replaces a follower's log with a prefix that remote storage holds.
func (p *Partition) FollowAfter(at Position, prefix storage.RemotePrefix) error {
	return p.atPosition(at, func() error { return p.restartLocked(prefix) })
}

func (p *Partition) restartLocked(prefix storage.RemotePrefix) error {
	disk := p.log.local()
	err := p.truncateLocked(func(int64) error { return disk.RestartAfter(prefix) }, prefix.LogStartOffset)
	if err == nil {
		p.highWatermark = prefix.End
		p.assertHighWatermarkLocked()
	}
	return err
}

// noteTierElection keeps a new leader from serving if it may lack records that were uploaded. It is
// called before the replica takes its role. oldCopy is the result of recovery.beforeRole.
func (p *Partition) noteTierElection(log partitionLog, after *metadata.Partition, oldCopy bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch disk := log.local(); {
	case p.tier == nil || disk == nil || !p.config.Log.Tiered || after.Leader == protocol.NoNode:
	case after.Leader != p.local:
		p.leading.awaitsManifest = p.leading.awaitsManifest && !slices.Contains(after.ISR, p.local)
	case p.role != roleLeader && after.LeaderEpoch > 0:
		// After a recovery of the metadata, the log may be from the same snapshot as that.
		last := max(log.EpochFor(log.LEO()-1), 0)
		p.leading.awaitsManifest = disk.Incomplete() || after.UncleanEpoch > last || oldCopy ||
			after.LeaderEpoch >= last+remote.SkippedLeaderEpochs
	}
}

// StartServing ends a leader's wait for the manifest.
func (p *Partition) StartServing(epoch protocol.LeaderEpoch) {
	p.lockAfterRewrite() // LeadAfter may be replacing the log
	defer p.mu.Unlock()
	if p.role == roleLeader && p.state.LeaderEpoch == epoch {
		p.leading.awaitsManifest = false
	}
}

// Continuation replaces a leader's log with what remote storage holds.
type Continuation struct {
	storage.RemotePrefix
	// The log ends at LEO, and has other records than the prefix from Match on.
	Match, LEO int64
}

// LeadAfter applies a continuation, unless the leader epoch or the log has changed. It keeps a copy
// of the records that it replaces. The leader of a tiered topic then waits for StartServing.
func (p *Partition) LeadAfter(epoch protocol.LeaderEpoch, c Continuation) error {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.state.LeaderEpoch != epoch || p.log.LEO() != c.LEO {
		return errStalePosition
	}
	p.leading.awaitsManifest = p.config.Log.Tiered
	p.leading.replacingLog = true // nothing may be appended while mu is released
	defer func() { p.leading.replacingLog = false }()
	log := p.log
	loss := storage.Loss{
		From: max(c.Match, localStart(log)), To: c.LEO, Expires: p.config.UncleanElections,
		Reason: "remote storage has the records of a later leader at these offsets",
	}
	if loss.From < loss.To {
		err := p.rewriteLocked(func() error { return p.events.keep(p, log, loss) })
		if err != nil {
			return err
		}
	}
	if err := p.restartLocked(c.RemotePrefix); err != nil {
		return err
	}
	p.leading.epochStart, p.leading.from, p.leading.unflushedFrom, p.leading.unflushedTo = c.End, c.End, Never, 0
	log.AssignEpoch(epoch, c.End)
	for i := range p.leading.followers {
		p.leading.followers[i].leo = unknownLEO
		p.leading.followers[i].endCandidacy()
	}
	p.advanceLocked()
	p.waiters.wakeAll()
	return nil
}

// RestoreMarker appends the lost marker of a transaction, even while the leader awaits its
// manifest. It needs no sync, because the next leader would restore it again.
func (p *Partition) RestoreMarker(epoch protocol.LeaderEpoch, txn storage.OpenTransaction, marker []byte) error {
	p.lockForWrite()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.state.LeaderEpoch != epoch {
		return errStalePosition
	}
	if _, err := p.log.AppendAsLeader(marker, epoch, storage.AppendOptions{Coordinator: true, Ends: &txn}); err != nil {
		return fmt.Errorf("end a transaction in %s: %w", p.tp, err)
	}
	p.advanceLocked()
	return nil
}

// Expire raises a leader's log start offset towards an offset, but not above the high watermark.
func (p *Partition) Expire(epoch protocol.LeaderEpoch, offset int64) error {
	p.lockForWrite()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.state.LeaderEpoch != epoch {
		return errStalePosition
	}
	defer p.waiters.wakeWatches() // followers must learn the new log start offset
	return p.log.AdvanceLogStart(min(offset, p.highWatermark))
}
