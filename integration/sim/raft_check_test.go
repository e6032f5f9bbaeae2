package sim

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/integration/internal/raftstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// raftChecks compares what the stores hold with what the nodes publish and acknowledge.
type raftChecks struct {
	c *raftCluster
	counts

	// checksums has the checksum of each entry that any store has held.
	checksums map[entryID]uint32
	terms     map[uint64]uint64 // the highest of each index
	proposals map[batchID]*proposal
	// memberships are the entries with Raft's members, in the order in which they were first stored.
	memberships []raftstore.Entry
	// storedTo is the highest index that each disk has stored.
	storedTo map[protocol.UUID]uint64
	// newestLeader is the disk of the leader of newestTerm.
	newestLeader protocol.UUID
	newestTerm   uint64
	replications map[replication]bool

	// newest is the image with the highest offset that any node has published, and quorum are its voters.
	newest  *metadata.Image
	quorum  snapshot.Quorum
	digests map[int64]string
	epochs  map[int64]protocol.ControllerEpoch
	// hasChangedVoters is set once the operator has begun to add or remove a voter.
	hasChangedVoters bool

	// hasFollowed has the nodes that have ever published an image.
	hasFollowed map[protocol.NodeID]bool

	acknowledgedUsers []string
	// lastAcknowledgedSend is when the client sent the newest request that was acknowledged.
	lastAcknowledgedSend time.Time
}

// replication names the disks of a leader and a follower.
type replication struct{ leader, follower protocol.UUID }

type entryID struct{ index, term uint64 }

// batchID identifies a batch of the metadata log, whatever its offset.
type batchID struct {
	crc   uint32
	epoch int32
}

func idOf(b batch.Batch) batchID { return batchID{b.CRC(), b.LeaderEpoch()} }

// proposal is a batch that was appended in the epoch of its decision.
type proposal struct {
	index uint64
	// disks are those that have synced it.
	disks map[protocol.UUID]bool
}

func newRaftChecks(c *raftCluster) raftChecks {
	return raftChecks{
		c:            c,
		counts:       counts{raft: map[raftEvent]int{}},
		checksums:    map[entryID]uint32{},
		terms:        map[uint64]uint64{},
		proposals:    map[batchID]*proposal{},
		replications: map[replication]bool{},
		storedTo:     map[protocol.UUID]uint64{},
		newest:       metadata.Empty(),
		hasFollowed:  map[protocol.NodeID]bool{},
		digests:      map[int64]string{},
		epochs:       map[int64]protocol.ControllerEpoch{},
	}
}

// voters returns the node IDs of the newest voters.
func (k *raftChecks) voters() (ids []protocol.NodeID) {
	if k.quorum.Voters == nil {
		for _, n := range k.c.founders() {
			ids = append(ids, n.id)
		}
		return ids
	}
	for _, v := range k.quorum.Voters.Voters {
		ids = append(ids, v.ID)
	}
	return ids
}

// stored checks that no term has two leaders, which would give one index two entries.
func (k *raftChecks) stored(n *raftNode, e raftstore.Entry) {
	id, checksum := entryID{e.Index, e.Term}, crc32.ChecksumIEEE(e.Data)
	if known, exists := k.checksums[id]; exists && known != checksum {
		k.c.failf("term %d has two leaders: node %d stores another entry %d than its peers", e.Term, n.id, e.Index)
	} else if !exists && e.Voters > 0 {
		k.memberships = append(k.memberships, e)
	}
	k.checksums[id], k.storedTo[n.disk()] = checksum, max(k.storedTo[n.disk()], e.Index)
	if term := k.terms[e.Index]; term < e.Term {
		k.terms[e.Index] = e.Term
		if term > 0 {
			k.raft[replacedEntries]++
		}
	}
	b := batch.Batch(e.Data)
	if !e.IsProposal || uint64(b.LeaderEpoch()) != e.Term {
		return
	}
	k.checkFollower(n, e)
	if k.proposals[idOf(b)] == nil {
		k.proposals[idOf(b)] = &proposal{index: e.Index, disks: map[protocol.UUID]bool{}}
	}
	k.proposals[idOf(b)].disks[n.disk()] = true
}

// checkFollower checks that a leader refuses a wiped voter to whose earlier disk it has replicated.
func (k *raftChecks) checkFollower(n *raftNode, e raftstore.Entry) {
	if e.Term > k.newestTerm {
		k.newestTerm, k.newestLeader = e.Term, n.disk() // A leader stores an entry before it sends it.
	}
	if e.Term < k.newestTerm {
		return
	}
	k.replications[replication{k.newestLeader, n.disk()}] = true
	if n.isImpostor() && k.replications[replication{k.newestLeader, directoryID(n.id, 1)}] {
		k.c.failf("node %d gets entry %d from a leader that knew its earlier disk", n.id, e.Index)
	}
}

// raftWatcher sees every image of a process.
type raftWatcher struct {
	life   *raftLife
	offset int64
}

func (w *raftWatcher) Publish(_ *metadata.Delta, img *metadata.Image) {
	l, k := w.life, &w.life.n.c.check
	before := w.offset
	w.offset = img.Offset()
	if !l.isAlive() || img.Offset() < 0 {
		return
	}
	k.hasFollowed[l.n.id] = true
	if img.Offset() < before {
		k.c.failf("the image of node %d goes back from offset %d to %d", l.n.id, before, img.Offset())
	}
	if before >= 0 && l.metadata.Log.LogStartOffset() > before+1 {
		k.raft[installedSnapshots]++
	}
	// A digest costs the whole image. Two histories that have parted stay apart, so a sample suffices.
	k.compare(l.n, img, before < 0 || img.Offset()%8 == 0)
	if img.Offset() > k.newest.Offset() {
		k.committed(l, img)
	}
}

// compare checks invariant 8.
func (k *raftChecks) compare(n *raftNode, img *metadata.Image, needsDigest bool) {
	offset := img.Offset()
	if epoch, exists := k.epochs[offset]; exists && epoch != img.Epoch() {
		k.c.failf("invariant 8: node %d has offset %d from epoch %d, and another node from epoch %d", n.id, offset, img.Epoch(), epoch)
	}
	k.epochs[offset] = img.Epoch()
	if known, exists := k.digests[offset]; exists && known != img.Digest() {
		k.c.failf("invariant 8: the image of node %d at offset %d differs from another node's", n.id, offset)
	} else if !exists && needsDigest {
		k.digests[offset] = img.Digest()
	}
}

// committed checks the batches that a node is the first to publish.
func (k *raftChecks) committed(l *raftLife, img *metadata.Image) {
	from := k.newest.Offset() + 1
	if img.Epoch() != k.newest.Epoch() {
		k.raft[raftElections]++
	}
	k.newest, k.quorum = img, l.metadata.Replayer.Quorum()
	for offset := from; offset <= img.Offset() && l.isAlive(); {
		b, err := l.readHeader(offset)
		if err != nil {
			if !l.disk.isFaulty {
				k.c.failf("node %d is the first to publish offset %d, which its log lacks: %v", l.n.id, offset, err)
			}
			return
		}
		switch p := k.proposals[idOf(b)]; {
		case p == nil:
			k.c.failf("invariant 11: node %d applies offset %d, which was decided in epoch %d and is in no store with that term", l.n.id, offset, b.LeaderEpoch())
		case len(p.disks) <= k.fewestVoters(p.index)/2:
			k.c.failf("invariant 9: node %d applies offset %d, which %d of %d voters have synced", l.n.id, offset, len(p.disks), k.fewestVoters(p.index))
		}
		offset = b.NextOffset()
	}
}

// fewestVoters returns the size of the smallest membership that can have committed an entry. A leader counts with the last
// membership in its log, which may follow the entry.
func (k *raftChecks) fewestVoters(index uint64) int {
	fewest := math.MaxInt
	for _, m := range slices.Backward(k.memberships) {
		fewest = min(fewest, m.Voters)
		if isReplaced := k.terms[m.Index] != m.Term; m.Index < index && !isReplaced {
			break
		}
	}
	return fewest
}

// doAllVotersKnowEachOther reports whether each voter has stored the last membership, or a later entry.
func (k *raftChecks) doAllVotersKnowEachOther() bool {
	last := k.memberships[len(k.memberships)-1]
	return !slices.ContainsFunc(k.voters(), func(id protocol.NodeID) bool { return k.storedTo[k.c.node(id).disk()] < last.Index })
}

// mayElectLaggingStranger reports whether another voter lacks entries of a node, and has never met its disk. That voter
// cannot tell the node from a late founder after a wipe, and so accepts its vote.
func (k *raftChecks) mayElectLaggingStranger(n *raftNode) bool {
	return slices.ContainsFunc(k.voters(), func(id protocol.NodeID) bool {
		own, other := n.disk(), k.c.node(id).disk()
		hasMet := k.replications[replication{own, other}] || k.replications[replication{other, own}]
		return !hasMet && k.storedTo[other] < k.storedTo[own]
	})
}

func (l *raftLife) readHeader(offset int64) (batch.Batch, error) {
	defer l.n.c.interruptions.suspend()()
	slice, err := l.metadata.Log.Read(offset, 1, l.metadata.Log.LEO(), true)
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	header := make(batch.Batch, batch.HeaderSize)
	_, err = slice.ReadAt(header, 0)
	return header, err
}

// acknowledge checks invariant 9 for the creation of a user's quota.
func (k *raftChecks) acknowledge(user string, sent time.Time) {
	if !hasQuota(k.newest, user) {
		k.c.failf("invariant 9: the quota of %s is acknowledged, but not committed", user)
	}
	k.raft[acknowledgedChanges]++
	k.acknowledgedUsers = append(k.acknowledgedUsers, user)
	if sent.After(k.lastAcknowledgedSend) {
		k.lastAcknowledgedSend = sent
	}
}

// lagging names a node that lacks an acknowledged change from more than a second ago, or returns "".
func (k *raftChecks) lagging() string {
	for _, n := range k.c.inService() {
		if n.life == nil || n.life.metadata == nil {
			return fmt.Sprintf("node %d is not running", n.id)
		}
		img := n.life.metadata.Replayer.Image()
		if time.Since(time.UnixMilli(img.TimestampMs())) > time.Second {
			return fmt.Sprintf("node %d stays at offset %d of %d", n.id, img.Offset(), k.newest.Offset())
		}
	}
	return ""
}

// unawareOfAVoter names a voter that has not learned of another voter's addition, or returns "". It would refuse that
// candidate, which it cannot tell from a voter from before a restore (raftlog's vouchFor).
func (k *raftChecks) unawareOfAVoter() string {
	for _, n := range k.c.inService() {
		if k.quorum.Voters == nil || n.life == nil || n.life.metadata == nil || !slices.Contains(k.voters(), n.id) {
			continue
		}
		known := n.life.metadata.Replayer.Quorum().Voters
		for _, v := range k.quorum.Voters.Voters {
			isSame := func(other record.Voter) bool { return other.ID == v.ID && other.DirectoryID == v.DirectoryID }
			if known == nil || !slices.ContainsFunc(known.Voters, isSame) {
				return fmt.Sprintf("node %d has not learned of voter %d", n.id, v.ID)
			}
		}
	}
	return ""
}

// checkAcknowledged checks that no acknowledged change is lost.
func (k *raftChecks) checkAcknowledged() {
	for _, user := range k.acknowledgedUsers {
		if !hasQuota(k.newest, user) {
			k.c.failf("invariant 9: the acknowledged quota of %s is lost", user)
		}
	}
}
