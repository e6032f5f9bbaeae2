package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

var errNotOpen = errors.New("no open transaction")

// FindHanging returns the transaction that starts at an offset of a partition. It fails
// unless the transaction is hanging.
func (c *Cluster) FindHanging(ctx context.Context, tp protocol.TopicPartition, startOffset int64) (t Transaction, err error) {
	err = c.retry(ctx, func() error {
		t, _, err = c.findHanging(ctx, tp, startOffset)
		return err
	})
	return t, err
}

// AbortHanging writes an abort marker for a transaction from FindHanging. Before each
// attempt it checks again that the transaction is hanging.
func (c *Cluster) AbortHanging(ctx context.Context, t Transaction) error {
	tp, startOffset := t.Partitions[0].TopicPartition(), t.Partitions[0].StartOffset
	var sent error // why an earlier marker, which may have been appended, was not confirmed
	return c.retry(ctx, func() error {
		_, o, err := c.findHanging(ctx, tp, startOffset)
		if sent != nil && errors.Is(err, errNotOpen) {
			return refusef("the transaction is no longer open, but its marker may not be replicated yet; check with klamm txn list: %w", sent)
		}
		if err != nil {
			return err
		}
		if sent = c.writeAbortMarker(ctx, tp, o); sent != nil {
			return sent
		}
		// A read-only partition acknowledges a marker without appending it, so that no coordinator gets stuck.
		if _, _, err := c.findHanging(ctx, tp, startOffset); err == nil {
			return refusef("the transaction at offset %d of %s is still open; if a mirror copies the topic, only its source "+
				"or klamm mirror failover can end the transaction", startOffset, tp)
		}
		return nil
	})
}

func (c *Cluster) findHanging(ctx context.Context, tp protocol.TopicPartition, startOffset int64) (Transaction, openTxn, error) {
	if _, ok := c.leaders[tp]; !ok {
		if err := c.topicError(ctx, tp.Topic); errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
			return Transaction{}, openTxn{}, fmt.Errorf("topic %s: %w", tp.Topic, err)
		}
		return Transaction{}, openTxn{}, refusef("the cluster has no partition %d of topic %q", tp.Partition, tp.Topic)
	}
	// A replaced coordinator does not know its successor's transactions, which would seem to hang.
	var tags kmsg.Tags
	wire.Proof.Set(&tags, nil)
	return c.survey(ctx, []protocol.TopicPartition{tp}, tags).hanging(tp, startOffset)
}

// hanging returns the transaction at an offset if it is safe to write its abort marker.
func (s *survey) hanging(tp protocol.TopicPartition, startOffset int64) (Transaction, openTxn, error) {
	fail := func(err error) (Transaction, openTxn, error) { return Transaction{}, openTxn{}, err }
	if problems := s.before.problems(); len(problems) > 0 {
		return fail(problems[0])
	}
	open := s.before[tp].open
	i := slices.IndexFunc(open, func(o openTxn) bool { return o.startOffset == startOffset })
	if i < 0 {
		return fail(notOpen(tp, startOffset, open))
	}
	producerID := open[i].producerID
	owner, ok := s.owners.transactions[producerID]
	if t := s.open.transactions[producerID]; !ok || t.willMark(tp) {
		owner = t
	}
	switch {
	case owner.willMark(tp) && owner.State == Ongoing:
		return fail(refusef("the transaction at offset %d of %s is not hanging: broker %d has it open for transactional ID %q. "+
			"Abort it in all of its partitions with klamm txn abort and that ID", startOffset, tp, owner.Coordinator, owner.TransactionalID))
	case owner.willMark(tp):
		return fail(fmt.Errorf("the transaction at offset %d of %s is not hanging: %w", startOffset, tp, owner.alreadyEnding()))
	case owner.State.open() && owner.ProducerEpoch == open[i].producerEpoch:
		// The marker could also abort records that this producer is about to write.
		return fail(refusef("the producer of the transaction at offset %d of %s has another transaction open, with transactional ID %q. "+
			"Stop the producer, or fence it with klamm txn abort and that ID, and then try again", startOffset, tp, owner.TransactionalID))
	}
	if state := s.after[tp]; state.err != nil {
		return fail(partitionStates{tp: state}.problems()[0])
	}
	o, ok := s.after.find(tp, producerID)
	if !ok || o.startOffset != startOffset {
		return fail(notOpen(tp, startOffset, s.after[tp].open))
	}
	t := s.orphan(tp, o)
	if t.State != Hanging {
		return fail(fmt.Errorf("cannot tell whether the transaction at offset %d of %s is hanging, so it was not aborted: %w", startOffset, tp, s.doubt()))
	}
	return t, o, nil
}

func notOpen(tp protocol.TopicPartition, startOffset int64, open []openTxn) error {
	if len(open) == 0 {
		return refusef("%s has %w", tp, errNotOpen)
	}
	var offsets []int64
	for _, o := range open {
		offsets = append(offsets, o.startOffset)
	}
	slices.Sort(offsets)
	return refusef("%s has %w that starts at offset %d; the start offsets of its open transactions are %v", tp, errNotOpen, startOffset, offsets)
}

func (c *Cluster) writeAbortMarker(ctx context.Context, tp protocol.TopicPartition, o openTxn) error {
	b, err := c.leader(tp)
	if err != nil {
		return err
	}
	// The partition's own epochs fence neither the producer nor its coordinator.
	req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: o.producerID, ProducerEpoch: o.producerEpoch, CoordinatorEpoch: max(0, o.coordinatorEpoch),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}},
	}}}
	resp, err := send[*kmsg.WriteTxnMarkersResponse](ctx, b, req)
	if err != nil {
		return err
	}
	if len(resp.Markers) != 1 || len(resp.Markers[0].Topics) != 1 || len(resp.Markers[0].Topics[0].Partitions) != 1 {
		return fmt.Errorf("the WriteTxnMarkers response of broker %d lacks %s", b.id, tp)
	}
	if err := errorOf(resp.Markers[0].Topics[0].Partitions[0].ErrorCode); err != nil {
		return fmt.Errorf("write an abort marker to %s at broker %d: %w", tp, b.id, err)
	}
	return nil
}
