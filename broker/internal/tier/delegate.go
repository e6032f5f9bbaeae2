package tier

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
)

// A leader delegates the upload of a faulty segment whose records only a follower has. It cannot fetch
// them instead, because the .meta object needs the producer state and the aborted transactions of a log.
// The leader names the objects and commits them, so it stays the only writer of manifests.

const (
	// probeTimeout limits a request without an upload.
	probeTimeout = 5 * time.Second
	// An upload gets delegateTimeout, and the time that its bytes take at minDelegateRate a second.
	delegateTimeout, minDelegateRate = time.Minute, 1 << 20
	// keepRounds is for how many rounds after a delegated upload a follower deletes no local segment.
	// The upload may have failed, or the leader may need the next segment too.
	keepRounds = 10
)

var delegationCall = wire.Call[delegation, delegationResult]{
	Route:      wire.DelegateUpload,
	ErrorField: func(r *delegationResult) *string { return &r.Error },
}

type delegation struct {
	StoreID     string               `json:"storeId"`
	TopicID     string               `json:"topicId"`
	Partition   int32                `json:"partition"`
	LeaderEpoch protocol.LeaderEpoch `json:"leaderEpoch"`
	// Upload is nil if the leader only asks which records the follower has.
	Upload *delegatedUpload `json:"upload,omitempty"`
}

type delegatedUpload struct {
	ID   remote.ID `json:"id"`
	Base int64     `json:"base"`
	End  int64     `json:"end"`
	// LastEpoch is the leader epoch of the offset before End.
	LastEpoch protocol.LeaderEpoch `json:"lastEpoch"`
}

type delegationResult struct {
	Error string `json:"error,omitempty"`
	// The follower can upload the offsets from LocalStart up to LastStableOffset (exclusive).
	LocalStart       int64          `json:"localStart"`
	LastStableOffset int64          `json:"lastStableOffset"`
	Segment          remote.Segment `json:"segment,omitzero"`
}

// followers returns the other replicas whose brokers are running.
func (k task) followers() []protocol.NodeID {
	img := k.s.image.Load()
	p, ok := img.Partition(k.t.TopicPartition())
	if !ok || k.s.cfg.Dial == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id protocol.NodeID) bool {
		b, registered := img.Broker(id)
		return id == k.s.cfg.Node || !registered || b.Fenced
	})
}

// delegate replaces one of the faulty segments with a follower's upload, and reports whether more can be due.
func (k task) delegate(ctx context.Context, faults []fault) (more bool, failure error) {
	k.leaveRateQueue() // the upload counts at the follower
	w := k.t.writer
	for _, follower := range k.followers() {
		has, err := k.ask(ctx, follower, nil, probeTimeout)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		failed := 0
		for _, f := range faults {
			base := max(f.segment.Base, k.Log.LogStartOffset())
			if base < has.LocalStart || f.segment.End > has.LastStableOffset || failed == parallelUploads {
				continue
			}
			if !w.Settled() || w.Manifest.LogStartOffset < k.Log.LogStartOffset() {
				err := k.commit(ctx) // the next turn checks that manifest
				return err == nil, err
			}
			s, err := k.uploadOn(ctx, follower, f.segment)
			if err == nil {
				err = k.replace(ctx, f.segment, s)
				return err == nil, err
			}
			// A segment that is damaged on the follower too must not keep the later ones from their repair.
			failure, failed = cmp.Or(failure, k.committed(err)), failed+1
			if errors.Is(err, context.DeadlineExceeded) {
				break
			}
		}
	}
	return false, failure
}

// uploadOn has a follower upload the records of a segment, and checks the result.
func (k task) uploadOn(ctx context.Context, follower protocol.NodeID, lost remote.Segment) (remote.Segment, error) {
	w := k.t.writer
	u := &delegatedUpload{Base: max(lost.Base, w.Manifest.LogStartOffset), End: lost.End, LastEpoch: storage.EpochAt(w.Manifest.Epochs, lost.End-1)}
	// Only attempts of one follower are sure to have the same bytes.
	u.ID = k.t.attempts.idFor(w, content{base: u.Base, end: u.End, meta: sha256.Sum256(fmt.Append(nil, follower))}, w.NextUpload())
	result, err := k.ask(ctx, follower, u, delegateTimeout+saturate.Duration(lost.Bytes/minDelegateRate, time.Second))
	s := result.Segment
	if err != nil {
		return s, err
	}
	if s.Base != u.Base || s.End != u.End || s.Log != u.ID || s.Meta != u.ID {
		return s, fmt.Errorf("broker %d has uploaded %s up to offset %d in place of %s", follower, s.LogName(), s.End, lost.LogName())
	}
	// The follower's URL may lead to another store.
	return s, k.t.folder.CheckObjects(ctx, s)
}

func (k task) ask(ctx context.Context, follower protocol.NodeID, upload *delegatedUpload, timeout time.Duration) (result delegationResult, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req := kmsg.NewPtrListOffsetsRequest()
	delegationCall.Ask(req, delegation{
		StoreID: k.t.storeID.String(), TopicID: k.t.TopicID().String(), Partition: k.t.TopicPartition().Partition, LeaderEpoch: k.LeaderEpoch, Upload: upload,
	})
	resp, err := k.s.cfg.Dial.Request(ctx, follower, req)
	if err == nil {
		result, err = delegationCall.Read(resp)
	}
	// An earlier release ignores the request, and so counts as a follower without records.
	if err != nil && !errors.Is(err, wire.ErrNoResponse) {
		return result, fmt.Errorf("ask broker %d to upload a lost segment again: %w", follower, cmp.Or(ctx.Err(), err))
	}
	return result, nil
}

// Handler serves the uploads that leaders delegate.
func (s *Service) Handler() calls.Handler {
	return calls.HandleLater(delegationCall, s.serveDelegation)
}

// serveDelegation reports no records unless this broker follows the leader that asks.
func (s *Service) serveDelegation(ctx context.Context, _ *server.Request, d delegation) (result delegationResult, err error) {
	topicID, _ := protocol.ParseUUID(d.TopicID) // no partition has an invalid one
	p, ok := s.cfg.Replicas().Partition(topicID, d.Partition)
	if cluster, _ := s.cluster(); !ok || cluster.ID.String() != d.StoreID {
		return result, nil
	}
	k := s.newTask(s.partition(p))
	if k.Log == nil || k.Leads || k.LeaderEpoch != d.LeaderEpoch {
		return result, nil
	}
	result = delegationResult{LocalStart: k.Log.LocalLogStartOffset(), LastStableOffset: k.Log.LastStableOffset(k.HighWatermark)}
	if d.Upload != nil {
		result.Segment, err = k.uploadDelegated(ctx, *d.Upload, result.LastStableOffset)
	}
	return result, err
}

func (k task) uploadDelegated(ctx context.Context, u delegatedUpload, stable int64) (remote.Segment, error) {
	// Logs with the same leader epoch at an offset have the same records up to it (KIP-101).
	if u.Base >= u.End || u.End > stable || u.ID.Epoch != k.LeaderEpoch || k.Log.EpochFor(u.End-1) != u.LastEpoch {
		return remote.Segment{}, fmt.Errorf("its log lacks the leader's records at the offsets %d to %d", u.Base, u.End-1)
	}
	keep := saturate.Duration(keepRounds, k.s.cfg.Interval)
	k.t.keepLocal(keep)
	defer k.t.keepLocal(keep)
	if err := k.s.bucketErr(); err != nil {
		return remote.Segment{}, err
	}
	export, err := k.Log.Export(u.Base, u.End)
	if err != nil {
		return remote.Segment{}, err
	}
	defer export.Release()
	if err := k.s.AdmitUpload(ctx, export.Bytes); err != nil {
		return remote.Segment{}, err
	}
	if now := k.t.TierState(); now.Log != k.Log || now.Truncations != k.Truncations || export.End != u.End {
		return remote.Segment{}, fmt.Errorf("its log has changed, or has no batch that ends at offset %d", u.End)
	}
	index, crc, err := k.buildIndex(ctx, export)
	if err != nil {
		return remote.Segment{}, err
	}
	return k.t.folder.Upload(ctx, u.ID, export, index, crc, time.Now())
}

// keepLocal keeps a follower from deleting segments. It does not see itself that a stored byte has changed.
func (t *partition) keepLocal(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keepUntil = time.Now().Add(d)
}

func (t *partition) keepsLocal() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Now().Before(t.keepUntil)
}
