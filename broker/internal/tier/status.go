package tier

import (
	"cmp"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// Failure is a streak of errors from a bucket.
type Failure struct{ failure.Streak }

// IsUnreadable reports whether the bucket has responded, and lacks intact records.
func (f Failure) IsUnreadable() bool { return isUnreadable(f.Err) }

// PartitionStatus describes a replica that is or was tiered.
type PartitionStatus struct {
	protocol.TopicPartition
	TopicID               protocol.UUID
	Tiered                bool
	Leads, AwaitsManifest bool
	LeaderEpoch           protocol.LeaderEpoch
	// AwaitingSince is when the leader began to wait for its manifest, or zero if that is unknown.
	AwaitingSince time.Time

	LogStartOffset, LocalLogStartOffset, LEO int64
	LocalBytes                               int64

	// Known is set if the replica leads and has read the manifest. Otherwise the following figures
	// are from an older manifest or from none.
	Known                       bool
	UploadedEnd                 int64
	RemoteBytes, RemoteSegments int64
	// LagBytes and LagSegments count the closed segments that are not wholly uploaded.
	LagBytes, LagSegments int64
	// WaitingSince is when an upload became due without any having succeeded since, or zero.
	WaitingSince time.Time

	// Failure is that of the replica's tasks. Unreadable names an object that a reader or the
	// audit has found missing, damaged or archived, or that the bucket keeps refusing.
	Failure    Failure
	Unreadable error
}

// Partitions describes the replicas that are online. It makes no request.
func (s *Service) Partitions() (all []PartitionStatus) {
	for _, t := range s.all() {
		st := t.TierState()
		if st.Log == nil {
			continue
		}
		out := PartitionStatus{
			TopicPartition: t.TopicPartition(), TopicID: t.TopicID(), Tiered: st.Config.Log.Tiered, Leads: st.Leads, AwaitsManifest: st.AwaitsManifest,
			LogStartOffset: st.Log.LogStartOffset(), LocalLogStartOffset: st.Log.LocalLogStartOffset(), LEO: st.Log.LEO(), LocalBytes: st.Log.Size(),
			Known: t.isCurrent(st.LeaderEpoch), LeaderEpoch: st.LeaderEpoch,
		}
		s.mu.Lock()
		out.AwaitingSince = s.awaiting[t]
		s.mu.Unlock()
		out.UploadedEnd = out.LogStartOffset
		if m := t.known(); m != nil {
			out.UploadedEnd, out.RemoteBytes, out.RemoteSegments = max(m.End, out.LogStartOffset), m.Bytes(), int64(len(m.Segments))
		}
		segments := st.Log.SegmentExtents()
		for _, closed := range segments[:len(segments)-1] {
			if closed.End > out.UploadedEnd && out.Tiered && !st.Config.Remote.CopyDisabled {
				out.LagBytes, out.LagSegments = out.LagBytes+closed.Bytes, out.LagSegments+1
			}
		}
		t.mu.Lock()
		out.WaitingSince, out.Failure = t.waitingSince, t.failure
		if t.lost.offset >= out.LogStartOffset {
			out.Unreadable = t.lost.err
		}
		t.mu.Unlock()
		if st.Leads {
			out.Unreadable = cmp.Or(t.faultErr(), out.Unreadable)
		}
		all = append(all, out)
	}
	return all
}

// Status describes the broker's use of the bucket.
type Status struct {
	// Bucket is the failure of the check that the bucket responds and is this cluster's. Sweep is
	// that of the removal of deleted topics.
	Bucket, Sweep Failure
	// Conflict is set while the broker writes nothing, because another copy of the cluster has used the store.
	Conflict error
	// IsSweeper is set on the one broker that removes deleted topics.
	IsSweeper bool
	// FormerStores still have objects, but are not in the metadata.
	FormerStores []protocol.UUID
	// Expiry is set while the bucket announces that a lifecycle rule will delete an object.
	Expiry *objectstore.Expiry
	// These count since the start, by Operation. They include the source of restores.
	Requests, Errors, Bytes [Operations]int64
	// CachedBytes is the memory of downloaded records.
	CachedBytes int64
}

func (st *Status) addRequests(store *limitedStore) {
	for op := range Operations {
		st.Requests[op] += store.requests[op].Load()
		st.Errors[op] += store.errors[op].Load()
		st.Bytes[op] += store.bytes[op].Load()
	}
}

// Status makes no request.
func (s *Service) Status() (out Status) {
	out.IsSweeper, out.Conflict = s.Sweeper() == s.cfg.Node, s.conflictErr()
	out.addRequests(s.store)
	if s.source != nil {
		out.addRequests(s.source)
	}
	if store, hasRules := s.cfg.Store.(objectstore.Expirer); hasRules {
		out.Expiry = store.Expiry()
	}
	s.bucket.mu.Lock()
	out.Bucket = s.bucket.failure
	s.bucket.mu.Unlock()
	s.sweep.mu.Lock()
	out.Sweep, out.FormerStores = s.sweep.failure, s.sweep.former
	s.sweep.mu.Unlock()
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	out.CachedBytes = s.cache.used
	return out
}
