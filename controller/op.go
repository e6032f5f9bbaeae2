package controller

import (
	"cmp"
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// op is one request to decide, on its way through the queue and a round.
type op struct {
	name     string
	by       string // the administrator who sent the request, or ""
	received time.Time
	deadline time.Time // zero for none
	atomic   bool      // all records are committed or none, however many there are
	bytes    int       // wire size of the request, if it can be large and may wait
	// decide runs on the loop's goroutine: once, unless its decision has more.
	decide func(a *activeState) (decision, error)
	// tooLate runs instead of decide if the deadline has passed. It may be nil.
	tooLate func(a *activeState)
	// done gets the outcome, once. Size 1: the loop never waits for a waiter.
	done chan error
	// decisions counts the calls of decide.
	decisions atomic.Int64
	// heartbeatOf is the sender if this op is a heartbeat, and otherwise zero.
	heartbeatOf incarnation
	// failed is the outcome of an op whose response waits for earlier records to be committed.
	failed error
	// confirm is that of the decision.
	confirm func(context.Context) error
}

// incarnation is one registration of a broker.
type incarnation struct {
	broker protocol.NodeID
	epoch  protocol.BrokerEpoch
}

// decision is the result of an op.
type decision struct {
	records []record.Record
	control []record.Control // control records, which get their own batch
	// more means that the op has further records, and is decided again in a later round. Its
	// response waits until then.
	more bool
	// then runs with the records' offsets, right after they are applied to the pending image. It
	// may be nil.
	then func(first, last int64)
	// confirm runs on the waiter's goroutine, and must succeed before it gets its response. It may be nil.
	confirm func(context.Context) error
}

// maxPrincipal bounds the length of a principal in each record, because a client can choose it.
const maxPrincipal = 256

// wireSize returns the encoded size of a request. It takes a few times as much in memory.
// A request that cannot be encoded counts as larger than every limit.
func wireSize(req kmsg.Request) int {
	buf, _ := scratch.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	encoded, err := wire.Append((*buf)[:0], req)
	if err != nil {
		return math.MaxInt32
	}
	if cap(encoded) <= 64<<10 {
		*buf = encoded
		scratch.Put(buf)
	}
	return len(encoded)
}

var scratch sync.Pool // of *[]byte

// explain completes the causes of the op's records.
func (o *op) explain(d decision) {
	by := ""
	if o.by != "" {
		by = " by " + strings.ToValidUTF8(o.by[:min(len(o.by), maxPrincipal)], "")
	}
	var what, whole string // the previous record's cause, which most records repeat
	for _, rec := range d.records {
		cause := cmp.Or(record.CauseOf(rec), o.name)
		if cause != what {
			what, whole = cause, cause+by
			if by != "" && strings.HasPrefix(cause, balancerstate.CausePrefix) {
				whole = cause + "; sent" + by // the principal is a broker's, and has not caused the event
			}
		}
		record.SetCause(rec, whole)
	}
	for _, control := range d.control {
		if voters, ok := control.(*record.Voters); ok {
			voters.Cause = o.name + by
		}
	}
}

func (o *op) finish(err error) { o.done <- err }

// Pending is the future response to a queued request.
type Pending[T any] struct {
	op    *op
	value T
}

// newPending returns an op whose decide sets the value. req counts toward maxQueuedBytes, unless it
// is nil.
func newPending[T any](
	req kmsg.Request, name, by string, deadline time.Time, decide func(a *activeState, value *T) (decision, error),
) *Pending[T] {
	p := &Pending[T]{op: &op{
		name: name, by: by, received: time.Now(), deadline: deadline, done: make(chan error, 1),
	}}
	if req != nil {
		p.op.bytes = wireSize(req)
	}
	p.op.decide = func(a *activeState) (decision, error) { return decide(a, &p.value) }
	return p
}

// commitTime is how long a commit may take beyond the client's deadline. For a change that was
// decided in time, a late response is better than a timeout.
const commitTime = 30 * time.Second

// Wait returns the response after the decision is committed. As in Kafka, the deadline applies to
// the decision. A change that takes several rounds is awaited for as long as it advances. After
// REQUEST_TIMED_OUT or NOT_CONTROLLER, the change may or may not have been made. Wait may be called
// only once.
func (p *Pending[T]) Wait(ctx context.Context) (T, error) {
	var none T
	var late <-chan time.Time
	if !p.op.deadline.IsZero() {
		late = time.After(time.Until(p.op.deadline))
	}
	// An op that is not atomic, such as a heartbeat, gets no more time for a single decision.
	seen := int64(1)
	if p.op.atomic {
		seen = 0
	}
	for {
		select {
		case err := <-p.op.done:
			if err == nil && p.op.confirm != nil {
				err = p.op.confirm(ctx)
			}
			if err != nil {
				return none, err
			}
			return p.value, nil
		case <-late:
			decisions := p.op.decisions.Load()
			if decisions <= seen {
				return none, protocol.ErrRequestTimedOut
			}
			seen, late = decisions, time.After(commitTime)
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
}
