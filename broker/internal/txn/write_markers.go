package txn

import (
	"context"
	"errors"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// markerCommitWait is how long a request waits for its markers to be replicated. It is short,
// because the other transactions of the request wait too. The retry appends another marker,
// which is harmless.
const markerCommitWait = 2 * time.Second

// Marker ends a producer's transaction in some partitions.
type Marker struct {
	Producer         txnstate.Producer
	Commit           bool
	CoordinatorEpoch int32
	// EpochBump is set if Producer has the epoch after that of the transaction.
	EpochBump  bool
	Partitions []protocol.TopicPartition

	ends *storage.OpenTransaction // the only transaction that it may end, if set
}

// WriteMarkers appends markers to partitions that this broker leads. The result waits until
// they are committed, and returns one code per marker and partition.
func (s *Service) WriteMarkers(markers []Marker) func(context.Context) [][]protocol.Error {
	var appends []markerAppend
	for _, m := range markers {
		for _, tp := range m.Partitions {
			guarded := s.guardCommit(m, tp)
			a := s.appendMarker(guarded, tp)
			if guarded.Commit != m.Commit {
				a.replacement = new(guarded)
			}
			appends = append(appends, a)
		}
	}
	return func(ctx context.Context) [][]protocol.Error {
		ctx, cancel := context.WithTimeout(ctx, markerCommitWait)
		defer cancel()
		flat := make([]protocol.Error, len(appends))
		for i := range appends {
			flat[i] = markerCode(appends[i].wait(ctx))
			if abort := appends[i].replacement; abort != nil && flat[i] == protocol.None {
				s.logEnded(*abort, true)
			}
		}
		codes := make([][]protocol.Error, len(markers))
		for i, m := range markers {
			codes[i], flat = flat[:len(m.Partitions)], flat[len(m.Partitions):]
		}
		return codes
	}
}

// markerAppend is a marker on its way into one partition: refused, appended, or queued at the
// group coordinator.
type markerAppend struct {
	err       error
	partition *replica.Partition
	appended  replica.Appended
	call      *coordinator.Call
	// replacement is the abort marker that guardCommit has put in the place of a commit marker, if any.
	replacement *Marker
}

func (s *Service) appendMarker(m Marker, tp protocol.TopicPartition) markerAppend {
	p, ok := s.replica(tp)
	switch {
	case !ok:
		return markerAppend{err: protocol.ErrUnknownTopicOrPartition}
	case m.Producer.ID < 0 || m.Producer.Epoch < 0:
		return markerAppend{err: protocol.ErrInvalidRequest}
	}
	opts := storage.AppendOptions{Coordinator: true, EpochBump: m.EpochBump, Ends: m.ends}
	if tp.Topic == protocol.OffsetsTopic {
		return markerAppend{call: s.cfg.Groups.Submit(tp.Partition, group.Marker{
			Transaction: group.Transaction{ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, Conditions: opts},
			Commit:      m.Commit, CoordinatorEpoch: m.CoordinatorEpoch,
		})}
	}
	b, err := txnmarker.Marker{
		ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Commit,
	}.Batch(time.Now(), p.Config().AppendTime)
	if err != nil {
		return markerAppend{err: err}
	}
	appended, err := p.AppendAsLeader(b, true, opts)
	if errors.Is(err, protocol.ErrPolicyViolation) {
		return markerAppend{} // a mirrored topic has refused the transaction's records too
	}
	return markerAppend{err: err, partition: p, appended: appended}
}

func (a *markerAppend) wait(ctx context.Context) error {
	switch {
	case a.err != nil || (a.call == nil && a.partition == nil):
		return a.err
	case a.call != nil:
		_, err := a.call.Wait(ctx)
		return err
	}
	deadline, _ := ctx.Deadline()
	return coordinator.AwaitCommit(ctx, a.partition, a.appended, deadline)
}

// markerCode returns one of the codes that Kafka's coordinator expects.
func markerCode(err error) protocol.Error {
	switch code := CodeOf(err); code {
	case protocol.ErrCoordinatorNotAvailable:
		return protocol.ErrRequestTimedOut
	case protocol.ErrNotCoordinator, protocol.ErrCoordinatorLoadInProgress:
		return protocol.ErrNotLeaderForPartition
	case protocol.ErrThrottlingQuotaExceeded:
		return protocol.None // at the limit of producer states, a producer without records needs no marker
	default:
		return code
	}
}
