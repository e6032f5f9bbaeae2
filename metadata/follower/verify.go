package follower

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// History is the committed part of this node's log, which a leader must continue: a
// *replay.History. Its errors are fatal.
type History interface {
	// LastCommitted returns the header of a committed batch, or nil, and the epoch before it.
	LastCommitted() (header batch.Batch, previous protocol.LeaderEpoch, err error)
	// CheckSnapshot is called before a snapshot is fetched.
	CheckSnapshot(id snapshot.ID) error
	// Diverged returns the error for evidence that the leader has another history.
	Diverged(evidence string) error
}

// deposedTimeout is how long the controllers may name only a leader whose epoch is below that of
// this node's committed records. A deposed leader resigns within seconds, so after this time the
// leader must belong to another quorum.
const deposedTimeout = 10 * time.Second

// unverified reports whether no leader has yet shown that it continues this node's log. Until then
// Leader and Controllers return no node, so a broker does not register with a quorum that was
// founded anew.
func (f *Follower) unverified() bool { return f.cfg.History != nil && !f.isVerified() }

// witness returns the committed batch that the next fetch must read again from the leader, and
// changes the request to do so. It returns nil if the leader on this connection has been checked.
func (f *Follower) witness(req *kmsg.FetchRequest, epoch protocol.ControllerEpoch) (batch.Batch, error) {
	if f.cfg.History == nil || f.checked == epoch {
		return nil, nil
	}
	header, previous, err := f.cfg.History.LastCommitted()
	if err != nil || header == nil {
		return nil, err
	}
	p := &req.Topics[0].Partitions[0]
	p.FetchOffset, p.LastFetchedEpoch = header.BaseOffset(), int32(previous)
	req.MaxWaitMillis, req.MaxBytes, p.PartitionMaxBytes = 0, int32(header.Size()), int32(header.Size())
	return header, nil
}

// compare checks the leader's response to the fetch of a committed batch.
func (f *Follower) compare(own batch.Batch, epoch protocol.ControllerEpoch, p *kmsg.FetchResponseTopicPartition) error {
	offset := own.BaseOffset()
	switch {
	case p.SnapshotID.EndOffset >= 0 && p.SnapshotID.Epoch >= 0:
		f.checked = epoch // the leader no longer has the batch, so the next fetch decides
		return nil
	case p.DivergingEpoch.Epoch >= 0, len(p.RecordBatches) == 0 && p.HighWatermark >= 0 && p.HighWatermark <= offset:
		return f.cfg.History.Diverged(fmt.Sprintf("the active controller lacks the committed record at offset %d", offset))
	case len(p.RecordBatches) < batch.HeaderSize:
		return tryAgain("the leader's response has no batch at offset %d", offset)
	}
	if theirs := batch.Batch(p.RecordBatches); theirs.BaseOffset() != offset || theirs.LeaderEpoch() != own.LeaderEpoch() || theirs.CRC() != own.CRC() {
		return f.cfg.History.Diverged(fmt.Sprintf("the active controller has other records at the committed offset %d", offset))
	}
	return f.trust(epoch)
}

// trust records that the leader continues this node's log. Only then is its epoch stored, because
// the epoch of another quorum could keep this node from following its own again.
func (f *Follower) trust(epoch protocol.ControllerEpoch) error {
	f.checked, f.deposedSince = epoch, time.Time{}
	if !f.isVerified() {
		close(f.verified)
	}
	leader, _, _ := f.Leadership()
	return f.save(leadership{leader, epoch})
}

func (f *Follower) isVerified() bool {
	select {
	case <-f.verified:
		return true
	default:
		return false
	}
}

// checkEpoch stops the node if the controllers keep naming a leader whose epoch is below that of
// its committed records.
func (f *Follower) checkEpoch(own batch.Batch, leader, epoch int32) error {
	switch {
	case own == nil || epoch >= own.LeaderEpoch():
		f.deposedSince = time.Time{}
	case leader < 0:
	case f.deposedSince.IsZero() || time.Since(f.deposedLast) > deposedTimeout/2:
		// Two deposed leaders that are far apart in time are no evidence.
		f.deposedSince, f.deposedLast = time.Now(), time.Now()
	case time.Since(f.deposedSince) <= deposedTimeout:
		f.deposedLast = time.Now()
	default:
		return f.cfg.History.Diverged(fmt.Sprintf("controller %d leads in epoch %d, and this node has committed records of epoch %d", leader, epoch, own.LeaderEpoch()))
	}
	return nil
}
