package raftlog

import (
	"context"
	"fmt"
	"io"

	"github.com/klamm/klamm/protocol"
)

// Entry is one committed proposal.
type Entry struct {
	Index uint64 // Raft's index; gaps are Raft's internal entries
	Term  uint64 // term in which the leader appended it
	Data  []byte // as proposed; the state machine may change it in place
}

// Skipped is what StateMachine.Apply reports for an entry that changes nothing.
const Skipped int64 = -1

// MaxEntryBytes bounds one proposal. Kafka's metadata batches have the same limit. The controller
// closes a round at 1 MiB, so only a bug reaches it.
const MaxEntryBytes = 8 << 20

// ErrUnknownOutcome is returned by Propose for an entry that may still be committed. Only the
// entries that are applied later show whether it was. Clients see REQUEST_TIMED_OUT, and may retry.
var ErrUnknownOutcome = fmt.Errorf("the entry may still be committed: %w", protocol.ErrRequestTimedOut)

// StateMachine consumes committed entries. All methods except Snapshot.WriteTo are called by one
// goroutine at a time, in log order.
type StateMachine interface {
	// Apply applies committed entries and returns for each the offset of its first record in the
	// metadata log, or Skipped. An error is fatal to the node. After a restart, the entries after
	// the last snapshot are applied again, with the same index, term and data.
	Apply(entries []Entry) ([]int64, error)
	// Snapshot captures the state at the last applied entry. It must return quickly.
	Snapshot() (Snapshot, error)
	// Restore replaces the state with a snapshot, which may be older.
	Restore(meta SnapshotMeta, r io.Reader) error
}

// Snapshot is a captured state that can be written while Apply continues.
type Snapshot interface {
	// WriteTo streams the state to a SnapshotStore or a peer.
	WriteTo(w io.Writer) (int64, error)
	// Release frees the captured state, whether or not it was written.
	Release()
}

// SnapshotMeta is Raft's description of a snapshot.
type SnapshotMeta struct {
	ID                 string
	Index, Term        uint64
	Configuration      []byte // Raft's membership at ConfigurationIndex, opaque
	ConfigurationIndex uint64
	Size               int64
}

// SnapshotStore stores snapshots. A snapshot is durable once its sink has been closed without an
// error.
type SnapshotStore interface {
	Create(meta SnapshotMeta) (SnapshotSink, error)
	// List returns all snapshots, highest index first.
	List() ([]SnapshotMeta, error)
	Open(id string) (SnapshotMeta, io.ReadCloser, error)
}

// SnapshotSink receives a snapshot's bytes.
type SnapshotSink interface {
	io.WriteCloser
	ID() string
	// Cancel discards what was written.
	Cancel() error
}

// Leadership is this node's view of the leader. Leading is set only after the first entry of this
// node's term has been applied here.
type Leadership struct {
	Leading bool
	Epoch   protocol.ControllerEpoch // Raft's term
	Leader  protocol.NodeID          // NoNode if unknown
	Offset  int64                    // if Leading, the offset of the epoch's first batch
	Gone    protocol.NodeID          // if Leading, the previous epoch's leader if its process was found gone, or else NoNode
}

// Log is the replicated log as the controller uses it.
type Log interface {
	// Run starts the engine. It returns nil after ctx is done and all goroutines have ended, or
	// else the fatal error.
	Run(ctx context.Context) error
	// Propose appends one entry in the given epoch, waits until it is committed and applied here,
	// and returns the result of StateMachine.Apply. Concurrent calls are serialized.
	//
	// protocol.ErrNotController means that the entry has no effect: it was not appended, or was
	// appended in another term and is skipped by the state machine. ErrUnknownOutcome means that it
	// may still be committed.
	Propose(ctx context.Context, epoch protocol.ControllerEpoch, data []byte) (offset int64, err error)
	// Leadership returns the latest state and a channel that is closed at the
	// next change.
	Leadership() (Leadership, <-chan struct{})
	// Status reports the progress of all voters, for DescribeQuorum.
	Status() Status
	// TakeSnapshot writes a snapshot of the applied state, and trims the log. It does nothing if
	// the newest snapshot is up to date.
	TakeSnapshot(ctx context.Context) error
}

// Status is the state of the quorum. Only the leader knows the progress of other nodes.
type Status struct {
	Leadership Leadership
	LastIndex  uint64
	Voters     []Peer
	Observers  []Peer
}

// Peer is one Raft server's progress.
type Peer struct {
	ID          protocol.NodeID
	DirectoryID protocol.UUID // zero in a static quorum
	AckedIndex  uint64        // last index known to be stored there
	LastFetchMs int64         // Unix ms of the last response, or −1
	CaughtUpMs  int64         // Unix ms when it last had the whole log, or −1
	// Behind reports that the peer lacks records that are applied here. LEO is then the
	// offset of the first of them, or −1 if that is unknown.
	Behind bool
	LEO    int64
}
