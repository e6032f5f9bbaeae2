package coordinator

import (
	"time"

	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Token stands for a call whose answer is owed. A Machine may keep it and answer
// later. NoToken belongs to events that nobody waits for.
type Token uint64

// NoToken is owed no answer.
const NoToken Token = 0

// Machine is the state of one partition and what it decides. One goroutine calls
// it. It looks at no clock and draws no random numbers: those come with events.
type Machine interface {
	// Replay takes in a record of the partition: in order, all there are at
	// takeover, later each one that was appended. It must survive whatever bytes
	// are there.
	Replay(rec Record)
	// Loaded is called once everything was replayed.
	Loaded(now time.Time) Outcome
	// Handle decides about an event, which is a call's or a timer's.
	Handle(now time.Time, to Token, event any) Outcome
}

// Releaser is a Machine that holds a share of a node-wide resource. The engine calls
// Release when it discards the machine.
type Releaser interface {
	Release()
}

// CommitTracker is a Machine that can reply from its committed state (Reply.Committed). Its load does not wait
// for the commit of the log's last records.
type CommitTracker interface {
	// TrackCommits is called before the first record. The machine may call isCommitted within any of its methods.
	TrackCommits(isCommitted func(offset int64) bool)
}

// Record is a record of the partition. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// The rest is set when the record was read or appended.
	Offset      int64
	TimestampMs int64
	LeaderEpoch protocol.LeaderEpoch
	// ProducerID and ProducerEpoch are those of the batch, −1 without one.
	// Transactional says that the record counts when its transaction commits.
	ProducerID    int64
	ProducerEpoch int16
	Transactional bool
	// Control marks the end of a producer's transaction (KIP-98).
	Control bool
}

// MarkerRecord returns the control record that ends a transaction. It must be the only
// record of its outcome.
func MarkerRecord(commit bool, coordinatorEpoch int32) Record {
	key, value := txnmarker.Marker{Commit: commit, CoordinatorEpoch: coordinatorEpoch}.Record()
	return Record{Key: key, Value: value, Control: true}
}

// Outcome is what follows from an event.
type Outcome struct {
	// Records are appended in one batch. Where they can not be, the replies get
	// the error in place of their answers.
	Records []Record
	// Split allows several batches where the records do not fit into one: they
	// need not be atomic.
	Split bool
	// Mandatory exempts the batch from max.message.bytes, which must not keep a
	// transaction from ending.
	Mandatory bool
	// Producer makes the records part of that producer's transaction. The log checks
	// Conditions when it appends them.
	Producer   *batch.Producer
	Conditions storage.AppendOptions
	// Applied says that the machine's state has the records already; they are
	// not replayed then.
	Applied bool
	// Then is called with the append's error, before the commit and before any other
	// event. It needs Records. With Then, a failed append does not change Replies.
	Then func(err error) Outcome
	// AfterCommit is called when everything appended so far is committed, unless the append
	// fails or the shard ends first. It runs on another goroutine, so it must not use the
	// machine's state, and it must not block.
	AfterCommit func(Shard)
	// Tasks are computations that would hold up other events. Each runs on another goroutine,
	// even if the append fails, and returns an event for Handle. It must not use the machine's state.
	Tasks []func() any
	// Replies are answered when everything appended so far is committed.
	Replies []Reply
	// Timers are set, moved or stopped.
	Timers []Timer
}

// Reply answers a call: with a value, or with an error.
type Reply struct {
	To     Token
	Answer any
	Err    error
	// Immediate sends the reply without waiting for the commit, and without proof of leadership.
	// It is for monitoring, which must work while the partition is not writable.
	Immediate bool
	// Committed says that the reply depends on no uncommitted record. It waits only for the proof of leadership.
	Committed bool
}

// Timer has an event handled after a time. There is one timer per key: setting
// it again moves it. A nil Event stops it.
type Timer struct {
	Key   string
	After time.Duration
	Event any
}

// And adds what follows from something else. The records of both must not be in
// need of a Then of their own.
func (o Outcome) And(more Outcome) Outcome {
	if (o.Then != nil && more.Then != nil) || (o.AfterCommit != nil && more.AfterCommit != nil) {
		panic("coordinator: both outcomes have a Then or an AfterCommit")
	}
	if len(o.Records) > 0 && len(more.Records) > 0 && o.Applied != more.Applied {
		panic("coordinator: records of which only some are applied")
	}
	o.Records = append(o.Records, more.Records...)
	o.Split = o.Split || more.Split
	o.Applied = o.Applied || more.Applied
	if more.Then != nil {
		o.Then = more.Then
	}
	o.Mandatory = o.Mandatory || more.Mandatory
	if more.AfterCommit != nil {
		o.AfterCommit = more.AfterCommit
	}
	if more.Producer != nil {
		o.Producer, o.Conditions = more.Producer, more.Conditions
	}
	o.Tasks = append(o.Tasks, more.Tasks...)
	o.Replies = append(o.Replies, more.Replies...)
	o.Timers = append(o.Timers, more.Timers...)
	return o
}
